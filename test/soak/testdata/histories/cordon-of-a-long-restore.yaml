# etcd fills up during a restore, which pauses. A problem must name the cordon that the restore then cannot remove.
seed: 950678
setup: {backups: set, further agents: "1", further control planes: "2", hosted: set, workers: "2"}
events:
  - do: sign restore
    after: 41.070687654s
  - do: power off
    after: 33.069825309s
    with: {machine: w-1}
  - do: power cycle
    after: 19.759633547s
    with: {machine: w-2}
  - do: freeze agent for long
    after: 31.602986918s
    with: {calls: "16", for: 2m43s}
  - do: freeze agent for long
    after: 40.541831426s
    with: {calls: "14", for: 30s}
  - do: etcd fills
    after: 48.127583331s
    with: {machine: cp-2}
