# The correction of a control plane is not queued behind a worker whose drain has failed because of that fault.
seed: 810256
setup: {budgets: set, busy: set, workers: "1"}
events:
  - do: aim
    after: 10.236191623s
    with: {by: refused pods, earlier faults stop: set, hurt: soak.rejects-pods, on a worker: set, stage: held rollout, start: hurt workloads}
