# The only control plane is shut down just after its upgrade. The time without an API does not count against its pods.
seed: 2900078
setup: {backups: set, budgets: set, busy: set, cloud: set, copy of the files: set, freezes: set, further agents: "1", images: set, reference: set, workers: "2"}
events:
  - do: heal agent
    after: 12.795456882s
  - do: Git outage
    after: 18.699990863s
    with: {agent: "1"}
  - do: sign restore
    after: 43.971138731s
    with: {newer snapshots: "1"}
  - do: sign forfeit
    after: 50.455553693s
    with: {machine: cp-1}
  - do: foreign object
    after: 10.785539884s
  - do: sign restart
    after: 41.037514758s
    with: {machine: cp-1}
  - do: live change
    after: 50.786830668s
  - do: freeze agent
    after: 35.149697989s
    with: {agent: "1", calls: "38", for: 14s}
  - do: shut down cluster
    after: 10.39077461s
  - do: power off
    after: 8.875938068s
    with: {machine: w-1}
  - do: freeze agent
    after: 45.380445385s
    with: {calls: "18", for: 1m1s}
  - do: power on
    after: 24.582060835s
  - do: network fault
    after: 44.491715161s
    with: {agent: "1", fault: slow, machine: w-1}
  - do: aim
    after: 42.216347383s
    with: {by: no room, earlier faults stop: set, hurt: soak.fails-late, machines: later workers, stage: held rollout, start: hurt workloads}
  - do: resume or cancel
    after: 7.488414579s
    with: {operation: "1", resume: set}
  - do: toggle defragmentation
    after: 26.616640368s
  - do: invalid commit
    after: 53.012031427s
    with: {mistake: field}
  - do: spoiled commit
    after: 10.689480384s
    with: {API server instead: set, setting: soak.locks-out}
  - do: add worker
    after: 45.950066765s
  - do: isolate machine
    after: 58.656425105s
    with: {machine: w-3}
  - do: Kubernetes outage
    after: 22.006522171s
  - do: rewind Git
    after: 30.999700763s
    with: {for: 1m7s, further commits: "3"}
  - do: kill agent
    after: 14.188105944s
    with: {calls: "59"}
  - do: heal agent
    after: 55.670234177s
    with: {agent: "1"}
  - do: heal agent
    after: 10.153406736s
    with: {agent: "1"}
  - do: rewind Git
    after: 39.45253735s
    with: {for: 24s, further commits: "7"}
  - do: aim
    after: 4.503762523s
    with: {changes all machines: set, machines: later workers, stage: failing config, start: broken config, stops the boot: set}
  - do: aim
    after: 12.737916813s
    with: {by: controller manager, earlier faults stop: set, hurt: soak.stops-mounts, on a worker: set, stage: held rollout, start: hurt workloads}
  - do: live change
    after: 28.60049821s
  - do: sign shutdown
    after: 36.926147603s
    with: {machine: cp-1}
  - do: aim
    after: 26.968584846s
    with: {by: Talos, earlier faults stop: set, hurt: soak.rejects-pods, stage: held rollout, start: hurt workloads}
