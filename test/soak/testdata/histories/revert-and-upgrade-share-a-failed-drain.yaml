# The drain for a revert and for an upgrade failed on one machine, and the only exit waited for the revert.
seed: 3200063
setup: {budgets: set, busy: set, workers: "2"}
events:
  - do: aim
    after: 13.325058167s
    with: {by: file, changes all machines: set, earlier faults stop: set, hurt: soak.fails-late, interruptions end after: 26s, machines: all, on a worker: set, stage: held rollout, start: hurt workloads}
  - do: aim
    after: 44.453314192s
    with: {on a worker: set, stage: reboot, start: Talos upgrade}
