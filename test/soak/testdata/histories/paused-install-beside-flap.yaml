# A pod flaps on the other worker when the pause of an install ends. The installed worker still goes first.
seed: 1
setup: {busy: set, workers: "2"}
events:
  - do: aim
    after: 1m0s
    with: {interruptions end after: 2m, on a worker: set, stage: install}
    interruptions:
      - do: freeze
        with: {commit: none, then wait: 20s}
      - do: pause
        with: {then wait: 20s}
