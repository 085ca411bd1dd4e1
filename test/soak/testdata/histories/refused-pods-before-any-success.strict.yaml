# The API refuses pods before the first commit has succeeded. The hold is right.
seed: 920758
setup: {busy: set, during bootstrap: set, workers: "1"}
events:
  - do: aim
    after: 27.26622016s
    with: {by: refused pods, hurt: soak.fails-late, stage: held rollout, start: hurt workloads}
