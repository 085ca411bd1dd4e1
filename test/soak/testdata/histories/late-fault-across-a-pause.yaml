# A change makes pods fail late. Its only machine is paused while an upgrade waits for it, and the pause outlasts the settling time.
seed: 1400075
setup: {busy: set, calm: set, encrypted: set, further agents: "2", images: set, spare control planes in prod: set, windows: set}
events:
  - do: aim
    after: 51.352015979s
    with: {earlier faults stop: set, interruptions stay: set, on a worker: set, stage: Kubernetes step, start: Kubernetes upgrade}
    interruptions:
      - do: commit
        with: {commit: Kubernetes upgrade, then wait: 29s}
      - do: pause
        with: {then wait: 26s, whole cluster: set}
  - do: aim
    after: 13.219296418s
    with: {by: file, dwell: set, earlier faults stop: set, hurt: soak.fails-late, interruptions end after: 1m34s, machines: workers, on a worker: set, stage: held rollout, start: hurt workloads}
    interruptions:
      - do: pause
        with: {then wait: 3m}
      - do: operation
        with: {same machine: set, then wait: 29s}
