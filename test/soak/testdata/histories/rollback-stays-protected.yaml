# Breaks convergence. A rolled-back machine still counts as awaiting the held commit, so a correction of the same setting waits.
seed: 930839
setup: {busy: set}
events:
  - do: aim
    after: 18.30607308s
    with: {by: no room, changes all machines: set, hurt: soak.fails-late, machines: later workers, stage: held rollout, start: hurt workloads}
  - do: aim
    after: 47.138941121s
    with: {DaemonSet update: set, changes all machines: set, interruptions end after: 3m47s, machines: workers, on a worker: set, stage: rollback, start: broken boot}
    interruptions:
      - do: graceful stop
        with: {calls: "1", then wait: 21s, when: at once}
