# A revert must reach a worker whose fault shows only after other machines have changed.
# Its image is then repaired without a commit, and no pod returns to show that, so the hold needs one accept.
seed: 648489
setup: {apply: set, busy: set, calm: set, further control planes: "2", reference: set, second cluster: set, workers: "1"}
events:
  - do: aim
    after: 48.298862699s
    with: {by: sysctl, changes all machines: set, dwell: set, earlier faults stop: set, hurt: soak.stops-mounts, interruptions end after: 44s, machines: later workers, on a worker: set, stage: held rollout, start: hurt workloads}
    interruptions:
      - do: graceful stop
        with: {calls: "21", then wait: 23s, when: at once}
      - do: manual cordon
        with: {then wait: 28s}
  - do: aim
    after: 41.963086307s
    with: {by: Talos, earlier faults stop: set, hurt: soak.stops-mounts, on a worker: set, stage: held rollout, start: hurt workloads}
  - do: aim
    after: 22.835134155s
    with: {earlier faults stop: set, interruptions end after: 2m17s, machine: cp-2, on a worker: set, stage: operation, start: signed reboot}
    interruptions:
      - do: operation
        with: {then wait: 19s}
