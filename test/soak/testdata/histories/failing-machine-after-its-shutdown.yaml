# A failing worker is shut down and powered on. Its status names the upgrade that repairs it.
seed: 920852
setup: {apply: set, budgets: set, during bootstrap: set, freezes: set, images: set, parallel workers: "3", spare control planes in prod: set, waves: set, workers: "3"}
events:
  - do: aim
    after: 1m0.205093703s
    with: {interruptions end after: 1m19s, machines: workers, stage: rollback, start: broken boot}
    interruptions:
      - do: revert
      - do: observe mode
        with: {then wait: 18s}
  - do: shut down cluster
    after: 13.536894536s
    with: {interrupted: set}
  - do: raise versions
    after: 51.892389224s
  - do: aim
    after: 28.133332191s
    with: {on a worker: set, stage: wave, start: live change}
  - do: network fault
    after: 20.323553338s
    with: {fault: slow, machine: w-3}
  - do: aim
    after: 20.798733209s
    with: {stage: install, start: Talos upgrade}
  - do: live change
    after: 24.690524143s
  - do: aim
    after: 32.28810971s
    with: {on a worker: set, stage: wave, start: change with a reboot}
  - do: sign shutdown
    after: 54.859263013s
    with: {machine: w-1}
operator: {resume op-2: set}
