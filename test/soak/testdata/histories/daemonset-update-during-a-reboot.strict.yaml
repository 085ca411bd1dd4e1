# A user updates a DaemonSet while a worker reboots into a change that breaks it. The change is held.
seed: 930998
setup: {budgets: set, busy: set, calm: set, freezes: set, further agents: "2", parallel workers: "3", promotion: set, reference: set, skip lone worker: set, tainted: w-2, taints: set, waves: set, workers: "3"}
events:
  - do: aim
    after: 52.166830658s
    with: {by: file, changes all machines: set, hurt: soak.crashes-pods, interruptions end after: 1m33s, machines: workers, on a worker: set, stage: held rollout, start: hurt workloads}
    interruptions:
      - do: pause
        with: {then wait: 6s, whole cluster: set}
      - do: pause
        with: {then wait: 6s, whole cluster: set}
  - do: aim
    after: 31.889108533s
    with: {DaemonSet update: set, dwell: set, interruptions end after: 3m45s, stage: held rollout}
    interruptions:
      - do: pause
        with: {then wait: 3s}
