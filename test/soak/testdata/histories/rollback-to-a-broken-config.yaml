# A second broken config replaces a first. The rollback can only restore the first, and the rollout stays stopped.
seed: 2900247
setup: {calm: set, encrypted: set, freezes: set}
events:
  - do: aim
    after: 11.007978598s
    with: {dwell: set, interruptions stay: set, machines: all, on a worker: set, stage: failing config, start: broken config, stops the boot: set}
    interruptions:
      - do: freeze
        with: {commit: none, then wait: 19s}
      - do: observe mode
        with: {then wait: 29s}
  - do: aim
    after: 56.02831624s
    with: {machines: later workers, on a worker: set, stage: stopped rollout, start: broken config}
  - do: aim
    after: 1m1.576622498s
    with: {dwell: set, interruptions stay: set, machines: later workers, stage: rollback, start: broken boot}
    interruptions:
      - do: read
        with: {then wait: 18s}
