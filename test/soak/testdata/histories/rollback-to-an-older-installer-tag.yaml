# A failed config also carried the new installer tag. The rollback must find the config with the old one.
seed: 2400296
setup: {budgets: set, calm: set, encrypted: set, further agents: "1", workers: "2", zone of w-1: b, zone of w-2: a, zones: set}
events:
  - do: raise versions
    after: 52.051451944s
  - do: raise versions
    after: 20.196523441s
  - do: aim
    after: 39.041474074s
    with: {dwell: set, earlier faults stop: set, interruptions stay: set, stage: reboot, start: change with a reboot}
    interruptions:
      - do: read
        with: {then wait: 11s}
  - do: aim
    after: 33.782572392s
    with: {dwell: set, earlier faults stop: set, interruptions end after: 23s, machines: workers, stage: rollback, start: broken boot}
    interruptions:
      - do: commit
        with: {commit: Kubernetes upgrade, then wait: 28s}
      - do: commit
        with: {commit: change with a reboot, then wait: 35s}
  - do: aim
    after: 43.058553251s
    with: {earlier faults stop: set, interruptions stay: set, stage: try, start: live change}
    interruptions:
      - do: commit
        with: {commit: Kubernetes upgrade, then wait: 36s}
      - do: observe mode
        with: {then wait: 6s}
