# A budget that appears on a drained Node has no pod to hold.
seed: 920267
setup: {busy: set, spare control planes in prod: set, workers: "3"}
events:
  - do: aim
    after: 6.668545401s
    with: {dwell: set, earlier faults stop: set, interruptions end after: 1m51s, machines: later workers, stage: rollback, start: broken boot}
    interruptions:
      - do: commit
        with: {commit: Talos upgrade, then wait: 17s}
  - do: spoiled commit
    after: 9.713667697s
    with: {setting: soak.refused}
  - do: block drain
    after: 24.98516397s
    with: {machine: cp-1}
