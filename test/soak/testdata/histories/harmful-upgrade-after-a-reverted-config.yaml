# A pod is still starting after a reverted config when a harmful Talos version is installed. The revert does not clear that version.
seed: 2900216
setup: {budgets: set, busy: set, calm: set, freezes: set, images: set, reference: set, taints: set, zones: set}
events:
  - do: aim
    after: 51.241052607s
    with: {DaemonSet update: set, by: mirror, changes all machines: set, hurt: soak.loses-device, interruptions end after: 3m3s, machines: workers, stage: held rollout, start: hurt workloads}
    interruptions:
      - do: manual cordon
        with: {then wait: 10s}
  - do: aim
    after: 50.551234704s
    with: {stage: drain, start: Talos upgrade}
  - do: aim
    after: 44.602688691s
    with: {DaemonSet update: set, accept the hold: set, changes all machines: set, interruptions end after: 2m27s, machines: later workers, on a worker: set, stage: stopped rollout, start: broken config}
    interruptions:
      - do: power cut
        with: {of: machine, then wait: 12s}
  - do: aim
    after: 5.488192993s
    with: {DaemonSet update: set, by: Talos, dwell: set, earlier faults stop: set, hurt: soak.crashes-pods, interruptions end after: 29s, stage: held rollout, start: hurt workloads}
    interruptions:
      - do: observe mode
        with: {then wait: 22s}
      - do: manual cordon
        with: {then wait: 17s}
