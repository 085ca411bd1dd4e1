# A worker is paused after its install, and observe mode begins. Afterwards, no other worker may install the untested version first.
seed: 1
setup: {apply: set, busy: set, workers: "2"}
events:
  - do: aim
    after: 1m0s
    with: {interruptions end after: 2m, on a worker: set, stage: install}
    interruptions:
      - do: pause
        with: {then wait: 20s}
      - do: observe mode
        with: {then wait: 20s}
