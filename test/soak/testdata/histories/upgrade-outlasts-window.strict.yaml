# An upgrade that began in the window may stage its config after that has closed.
seed: 646098
setup: {budgets: set, busy: set, calm: set, further agents: "1", further control planes: "2", images: set, parallel workers: "3", tainted: w-2, taints: set, waves: set, windows: set, workers: "3"}
events:
  - do: aim
    after: 4.780722001s
    with: {changes all machines: set, earlier faults stop: set, interruptions stay: set, machines: all, on a worker: set, stage: stopped rollout, start: broken config, stops the boot: set}
    interruptions:
      - do: operation
        with: {other worker: "1", same machine: set, then wait: 34s}
  - do: aim
    after: 13.152692184s
    with: {interruptions stay: set, stage: Kubernetes step, start: Kubernetes upgrade}
    interruptions:
      - do: graceful stop
        with: {calls: "31", then wait: 22s, when: at a call}
      - do: read
        with: {then wait: 30s}
  - do: aim
    after: 5.610754574s
    with: {earlier faults stop: set, interruptions end after: 2m43s, on a worker: set, stage: drain, start: Talos upgrade}
    interruptions:
      - do: power cut
        with: {of: other worker, other worker: "1", then wait: 6s}
