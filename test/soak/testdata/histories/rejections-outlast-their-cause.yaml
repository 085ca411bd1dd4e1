# Breaks convergence. A kubelet stops rejecting pods without a commit, and no pod returns to show that.
seed: 960447
setup: {busy: set, workers: "1"}
events:
  - do: aim
    after: 37.302851851s
    with: {by: Talos, dwell: set, hurt: soak.rejects-pods, interruptions end after: 1m0s, stage: held rollout, start: hurt workloads}
