# A worker is paused while Ichor has it cordoned. The pod that is pinned to it has no Node, which must not fail the commit.
seed: 1
setup: {apply: set, busy: set, workers: "2"}
events:
  - do: aim
    after: 1m0s
    with: {interruptions end after: 2m, on a worker: set, stage: reboot, start: change with a reboot}
    interruptions:
      - do: pause
        with: {then wait: 20s}
      - do: operation
        with: {then wait: 20s}
