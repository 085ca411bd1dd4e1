# A worker's revert arrives just before its finding's timeout. The pods that then start again are not a regression.
seed: 1400194
setup: {budgets: set, busy: set, calm: set, cloud: set, further agents: "1", further control planes: "2", parallel workers: "2", spare control planes in prod: set, waves: set, windows: set, workers: "3"}
events:
  - do: aim
    after: 23.366971331s
    with: {broken: Talos, dwell: set, interruptions end after: 30s, on a worker: set, stage: stopped upgrade, start: broken upgrade}
    interruptions:
      - do: manual cordon
        with: {then wait: 7s}
  - do: aim
    after: 32.185307871s
    with: {by: mirror, earlier faults stop: set, hurt: soak.rejects-pods, interruptions end after: 3m42s, machines: workers, on a worker: set, stage: held rollout, start: hurt workloads}
    interruptions:
      - do: operation
        with: {then wait: 33s}
      - do: graceful stop
        with: {calls: "20", then wait: 32s, when: at a call}
  - do: aim
    after: 33.718756704s
    with: {earlier faults stop: set, interruptions end after: 3m10s, on a worker: set, stage: reboot, start: change with a reboot}
    interruptions:
      - do: revert
        with: {then wait: 5s}
