# Breaks missing-report. etcd fills up during a restore, and no problem names the cordon that the restore then cannot remove.
seed: 950678
setup: {backups: set, budgets: set, cloud: set, copy of the files: set, further agents: "1", further control planes: "2", hosted: set, images: set, reference: set, workers: "2", zone of w-1: a, zone of w-2: b, zones: set}
events:
  - do: sign restore
    after: 41.070687654s
  - do: store fault
    after: 4.984962048s
    with: {agent: "1", fault: stale}
  - do: freeze agent for long
    after: 23.637128281s
    with: {calls: "9", for: 1m26s}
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
