# The correction of a control plane precedes the workers' drains, also if the agent runs on it.
seed: 810000
setup: {busy: set, hosted: set, workers: "1"}
events:
  - do: aim
    after: 46.188883782s
    with: {by: refused pods, earlier faults stop: set, hurt: soak.rejects-pods, stage: held rollout, start: hurt workloads}
  - do: change with a reboot
    after: 13.796360116s

