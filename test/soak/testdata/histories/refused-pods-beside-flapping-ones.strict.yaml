# A Deployment whose new pods are refused keeps the commit from succeeding, although an autoscaler ends each of its findings early.
seed: 810000
setup: {busy: set, hosted: set, waves: set, workers: "3"}
events:
  - do: aim
    after: 9.300941795s
    with: {interruptions end after: 1m3s, on a worker: set, stage: wave, start: change with a reboot}
  - do: aim
    after: 46.188883782s
    with: {by: refused pods, earlier faults stop: set, hurt: soak.rejects-pods, stage: held rollout, start: hurt workloads}
