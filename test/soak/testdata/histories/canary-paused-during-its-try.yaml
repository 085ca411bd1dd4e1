# The first worker is paused during its try. It proves nothing, so the next worker goes alone.
seed: 2600740
setup: {budgets: set, calm: set, further agents: "1", further control planes: "2", parallel workers: "3", waves: set, windows: set, workers: "3"}
events:
  - do: aim
    after: 18.78005584s
    with: {dwell: set, interruptions end after: 44s, on a worker: set, stage: wave, start: change with a reboot}
    interruptions:
      - do: power cut
        with: {of: cluster, then wait: 8s}
      - do: operation
        with: {same machine: set, then wait: 26s}
  - do: aim
    after: 56.414077293s
    with: {dwell: set, interruptions end after: 2m9s, on a worker: set, stage: try, start: live change}
    interruptions:
      - do: read
        with: {then wait: 4s}
      - do: pause
        with: {then wait: 25s}
