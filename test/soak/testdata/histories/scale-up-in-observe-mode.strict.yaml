# A scale-up is no regression while observe mode suspends an upgrade.
seed: 648324
setup: {budgets: set, busy: set, calm: set, encrypted: set, further agents: "1", images: set, lasting faults: set, parallel workers: "3", reference: set, skip lone worker: set, tainted: w-3, taints: set, waves: set, workers: "4"}
events:
  - do: aim
    after: 4.241195886s
    with: {dwell: set, earlier faults stop: set, interruptions stay: set, stage: install, start: Talos upgrade}
    interruptions:
      - do: observe mode
        with: {then wait: 15s}
      - do: observe mode
        with: {then wait: 14s}
  - do: raise versions
    after: 39.984309249s
  - do: aim
    after: 43.743040303s
    with: {on a worker: set, stage: held rollout}
