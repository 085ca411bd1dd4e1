# Breaks canary. A short pause of the machine whose install has failed lets another one install that version.
seed: 950729
setup: {further control planes: "2", workers: "1"}
events:
  - do: aim
    after: 12.636025594s
    with: {dwell: set, interruptions end after: 1m52s, on a worker: set, stage: try, start: live change}
    interruptions:
      - do: pause
        with: {then wait: 13s, whole cluster: set}
  - do: aim
    after: 13.654572799s
    with: {dwell: set, interruptions stay: set, machines: later workers, stage: rollback, start: broken boot}
  - do: aim
    after: 20.417196207s
    with: {broken: installer, interruptions end after: 13s, on a worker: set, stage: stopped upgrade, start: broken upgrade}
    interruptions:
      - do: pause
