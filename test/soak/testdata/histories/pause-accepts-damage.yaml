# Breaks false-success. A pause accepts the failing pods of its machine, and the commit that ends the pause succeeds with a note.
seed: 930766
setup: {apply: set, busy: set, reference: set, waves: set}
events:
  - do: heal agent
    after: 77.391799958s
  - do: aim
    after: 32.4341586s
    with: {by: sysctl, changes all machines: set, dwell: set, hurt: soak.stops-mounts, interruptions end after: 4m0s, machines: all, stage: held rollout, start: hurt workloads}
    interruptions:
      - do: pause
        with: {then wait: 33s}
      - do: power cut
        with: {of: other worker, then wait: 2s}
