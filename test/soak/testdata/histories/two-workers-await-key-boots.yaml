# Two workers of a wave have booted a change of their keys once when Git moves on. Neither may wait for the other.
seed: 2
setup: {busy: set, calm: set, encrypted: set, parallel workers: "4", reference: set, tainted: w-3, taints: set, waves: set, workers: "3"}
events:
  - do: aim
    after: 20.960366856s
    with: {interruptions end after: 4m16s, machines: later workers, on a worker: set, stage: rollback, start: broken boot}
    interruptions:
      - do: revert
        with: {then wait: 6s}
  - do: aim
    after: 53.026890037s
    with: {earlier faults stop: set, interruptions stay: set, stage: wave, start: change with a reboot}
    interruptions:
      - do: power cut
        with: {of: machine, then wait: 12s}
      - do: power cut
        with: {of: cluster, then wait: 35s}
  - do: aim
    after: 59.955872047s
    with: {changes all machines: set, dwell: set, interruptions end after: 3m8s, machines: workers, stage: rollback, start: broken boot}
    interruptions:
      - do: commit
        with: {commit: live change, then wait: 13s}
      - do: revert
        with: {then wait: 7s}
