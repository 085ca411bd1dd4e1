# A revert must reach a worker whose older fault shows during an upgrade.
seed: 645496
setup: {busy: set, calm: set, further agents: "1", images: set, parallel workers: "4", second cluster: set, spare control planes in prod: set, waves: set, workers: "3", zone of w-1: b, zone of w-2: a, zone of w-3: b, zones: set}
events:
  - do: aim
    after: 30.411266289s
    with: {by: sysctl, dwell: set, earlier faults stop: set, hurt: soak.stops-mounts, interruptions end after: 3m31s, machines: all, on a worker: set, stage: held rollout, start: hurt workloads}
    interruptions:
      - do: manual cordon
        with: {other worker: "1", then wait: 14s}
      - do: observe mode
        with: {then wait: 22s}
  - do: aim
    after: 31.408927466s
    with: {earlier faults stop: set, on a worker: set, stage: wave, start: Talos upgrade}
