# A new run takes over a rollback that its forecast cannot follow. Its plan must still name the reboot.
seed: 1
setup: {apply: set, busy: set, calm: set, cloud: set, further agents: "2", further control planes: "2", images: set, workers: "1", zone of w-1: a, zones: set}
events:
  - do: aim
    after: 54.946946077s
    with: {broken: Talos, dwell: set, interruptions stay: set, on a worker: set, stage: stopped upgrade, start: broken upgrade}
    interruptions:
      - do: read
        with: {then wait: 34s}
  - do: aim
    after: 14.465208872s
    with: {changes all machines: set, dwell: set, earlier faults stop: set, interruptions stay: set, machines: later workers, stage: rollback, start: broken boot}
    interruptions:
      - do: commit
        with: {commit: Kubernetes upgrade, then wait: 22s}
      - do: power cut
        with: {of: other worker, then wait: 38s}
