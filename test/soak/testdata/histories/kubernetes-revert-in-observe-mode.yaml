# Observe mode must not drop a Kubernetes revert that has not been sent.
seed: 648375
setup: {backups: set, copy of the files: set, further control planes: "2", lasting faults: set, parallel workers: "4", waves: set, workers: "3"}
events:
  - do: add worker
    after: 39.150697944s
  - do: change with a reboot
    after: 29.021712031s
  - do: aim
    after: 44.674056218s
    with: {broken: API server, dwell: set, earlier faults stop: set, interruptions end after: 4m54s, on a worker: set, stage: stopped upgrade, start: broken upgrade}
    interruptions:
      - do: power cut
        with: {of: other worker, other worker: "3", then wait: 32s}
  - do: shrink
    after: 29.56567059s
  - do: change with a reboot
    after: 15.176238596s
  - do: aim
    after: 34.459462612s
    with: {dwell: set, interruptions end after: 2m55s, stage: Kubernetes step}
    interruptions:
      - do: revert
        with: {then wait: 7s}
      - do: observe mode
        with: {then wait: 11s}
