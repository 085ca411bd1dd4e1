# One worker joins and another is removed during a change. The pod that was pinned to the removed one holds nothing.
seed: 920744
setup: {busy: set, further agents: "1", hosted: set, workers: "2"}
events:
  - do: spoiled commit
    after: 38.967563052s
    with: {setting: soak.locks-out}
  - do: add worker
    after: 52.293245673s
  - do: aim
    after: 10.807449456s
    with: {by: mirror, earlier faults stop: set, hurt: soak.crashes-pods, interruptions stay: set, machines: later workers, stage: held rollout, start: hurt workloads}
  - do: etcd fills
    after: 20.46325767s
    with: {live data: set, machine: cp-1}
  - do: worker dies
    after: 14.20227743s
    with: {machine: w-1}
