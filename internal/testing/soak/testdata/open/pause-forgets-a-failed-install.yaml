# Breaks canary. A short pause of the machine whose install has failed lets another one install that version.
seed: 950729
setup: {budgets: set, busy: set, calm: set, further control planes: "2", images: set, windows: set, workers: "2"}
events:
  - do: aim
    after: 12.636025594s
    with: {dwell: set, interruptions end after: 1m52s, on a worker: set, stage: try, start: live change}
    interruptions:
      - do: pause
        with: {then wait: 13s, whole cluster: set}
      - do: manual cordon
        with: {then wait: 9s}
  - do: aim
    after: 13.654572799s
    with: {dwell: set, interruptions stay: set, machines: later workers, stage: rollback, start: broken boot}
    interruptions:
      - do: read
        with: {then wait: 19s}
  - do: aim
    after: 20.417196207s
    with: {DaemonSet update: set, broken: installer, interruptions end after: 13s, on a worker: set, stage: stopped upgrade, start: broken upgrade}
    interruptions:
      - do: pause
