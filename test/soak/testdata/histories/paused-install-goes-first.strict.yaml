# A worker was paused after its install. Once the pause has ended, no other worker may install the untested version first.
seed: 1
setup: {busy: set, workers: "2"}
events:
  - do: aim
    after: 1m0s
    with: {interruptions end after: 2m, on a worker: set, stage: install}
    interruptions:
      - do: commit
        with: {commit: live change, then wait: 20s}
      - do: pause
        with: {then wait: 20s}
