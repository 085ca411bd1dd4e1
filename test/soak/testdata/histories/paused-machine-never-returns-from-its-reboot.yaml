# A machine loses power during a signed reboot, and is then paused. It needs an alarm.
seed: 2400287
setup: {budgets: set, busy: set, calm: set, further agents: "1", further control planes: "2", parallel workers: "2", spare control planes in prod: set, tainted: w-2, taints: set, waves: set, windows: set, workers: "3", zone of w-1: a, zone of w-2: b, zone of w-3: a, zones: set}
events:
  - do: aim
    after: 51.365150674s
    with: {on a worker: set, stage: wave, start: change with a reboot}
  - do: aim
    after: 45.914763065s
    with: {DaemonSet update: set, interruptions end after: 2m42s, machines: workers, on a worker: set, stage: rollback, start: broken boot}
    interruptions:
      - do: operation
        with: {other worker: "1", same machine: set, then wait: 29s}
      - do: manual cordon
        with: {other worker: "1", then wait: 25s}
  - do: raise versions
    after: 11.437128352s
  - do: aim
    after: 31.115288734s
    with: {dwell: set, earlier faults stop: set, interruptions stay: set, machine: cp-3, on a worker: set, stage: operation, start: signed reboot}
    interruptions:
      - do: power cut
        with: {of: machine, other worker: "1", then wait: 38s}
      - do: pause
        with: {then wait: 32s}
