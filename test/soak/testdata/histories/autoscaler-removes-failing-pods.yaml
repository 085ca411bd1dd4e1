# A harmful commit must not succeed because an autoscaler removes its failing pods.
seed: 647171
setup: {budgets: set, busy: set, calm: set, encrypted: set, further agents: "1", further control planes: "4", images: set, parallel workers: "3", skip lone worker: set, tainted: w-3, taints: set, waves: set, workers: "3"}
events:
  - do: aim
    after: 46.836776353s
    with: {earlier faults stop: set, interruptions end after: 2m50s, on a worker: set, stage: wave, start: Talos upgrade}
    interruptions:
      - do: observe mode
        with: {then wait: 34s}
  - do: aim
    after: 22.007158277s
    with: {by: sysctl, dwell: set, earlier faults stop: set, hurt: soak.fails-late, interruptions stay: set, machines: later workers, stage: held rollout, start: hurt workloads}
    interruptions:
      - do: manual cordon
        with: {then wait: 10s}
