# A machine is drained again while its pinned pod is still starting. That pod is displaced, and gets time to start afterwards.
seed: 2600000
setup: {apply: set, budgets: set, busy: set, calm: set, encrypted: set, further control planes: "2", parallel workers: "3", tainted: w-3, taints: set, waves: set, workers: "3", zone of w-1: a, zone of w-2: b, zone of w-3: b, zones: set}
events:
  - do: aim
    after: 24.422899274s
    with: {interruptions end after: 4m31s, on a worker: set, stage: reboot, start: change with a reboot}
    interruptions:
      - do: operation
      - do: pause
        with: {then wait: 23s}
  - do: raise versions
    after: 19.699839441s
operator: {resume op-1: set}
