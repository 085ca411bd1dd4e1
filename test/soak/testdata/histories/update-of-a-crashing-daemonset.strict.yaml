# A user updates a DaemonSet that a change has broken, and it still crashes. The change stays held.
seed: 930057
setup: {budgets: set, busy: set, calm: set, freezes: set, further control planes: "2", parallel workers: "3", waves: set, workers: "3", zone of w-1: b, zone of w-2: b, zone of w-3: b, zones: set}
events:
  - do: aim
    after: 17.897098836s
    with: {DaemonSet update: set, by: file, dwell: set, hurt: soak.crashes-pods, interruptions end after: 2m19s, machines: workers, on a worker: set, stage: held rollout, start: hurt workloads}
    interruptions:
      - do: commit
        with: {commit: Kubernetes upgrade, then wait: 30s}
