# A second config with the same fault arrives during a rollback, and the correction comes with a new Talos version.
seed: 2900016
setup: {images: set, waves: set}
events:
  - do: aim
    after: 14.363376058s
    with: {changes all machines: set, dwell: set, earlier faults stop: set, interruptions end after: 2m12s, machines: later workers, stage: rollback, start: broken boot}
    interruptions:
      - do: freeze
        with: {changes all machines: set, commit: broken boot, machines: later workers, then wait: 28s}
  - do: raise versions
    after: 53.899341088s
  - do: aim
    after: 58.235140331s
    with: {on a worker: set, stage: wave, start: change with a reboot}
  - do: aim
    after: 53.161907775s
    with: {broken: API server, earlier faults stop: set, stage: stopped upgrade, start: broken upgrade}
