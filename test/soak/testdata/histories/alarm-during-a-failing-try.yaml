# An etcd alarm ends the rollout while a control plane still tries its config. The quota must not take that config to another.
seed: 1470061
setup: {further control planes: "2"}
events:
  - do: aim
    after: 36.306480819s
    with: {earlier faults stop: set, interruptions end after: 4m48s, machines: all, on a worker: set, stage: failing config, start: broken config}
    interruptions:
      - do: commit
        with: {changes all machines: set, commit: broken config, machines: all, then wait: 16s}
  - do: live change
    after: 35.109015212s
  - do: wait
    after: 36.284354971s
  - do: etcd fills
    after: 23.027241406s
    with: {live data: set, machine: cp-1}
