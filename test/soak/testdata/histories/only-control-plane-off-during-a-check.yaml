# The only control plane is shut down during a check. The pods get a whole timeout once the API is back.
seed: 2900019
setup: {backups: set, budgets: set, busy: set, during bootstrap: set, freezes: set, further agents: "2", spare control planes in prod: set}
events:
  - do: heal agent
    after: 40.210327197s
  - do: network fault
    after: 48.516805163s
    with: {agent: "1", fault: refused, machine: cp-1}
  - do: heal agent
    after: 25.257773562s
    with: {agent: "2"}
  - do: freeze agent
    after: 4.037672373s
    with: {agent: "2", calls: "22", for: 18s}
  - do: freeze agent for long
    after: 31.987697878s
    with: {calls: "20", for: 6m4s}
  - do: heal agent
    after: 32.518767221s
    with: {agent: "1"}
  - do: live change
    after: 34.798709127s
  - do: lose quorum
    after: 47.928016685s
  - do: freeze agent for long
    after: 41.337946135s
    with: {calls: "1", for: 9m20s}
  - do: aim
    after: 24.801025673s
    with: {DaemonSet update: set, dwell: set, earlier faults stop: set, interruptions stay: set, machine: cp-1, on a worker: set, stage: operation, start: signed reboot}
    interruptions:
      - do: pause
        with: {then wait: 32s}
  - do: network fault
    after: 19.761362306s
    with: {agent: "2", fault: refused, machine: cp-1}
  - do: add worker
    after: 28.823150108s
  - do: freeze agent for long
    after: 59.497973035s
    with: {agent: "1", calls: "6", for: 1m53s}
  - do: sign restart
    after: 44.225235272s
    with: {machine: cp-1, retry instead: set}
  - do: sign restart
    after: 35.794168594s
    with: {machine: cp-1, retry instead: set}
  - do: aim
    after: 22.455777579s
    with: {machine: w-1, stage: operation, start: signed reboot}
  - do: change with a reboot
    after: 20.456530496s
  - do: network fault
    after: 22.771750503s
    with: {agent: "2", fault: slow, machine: cp-1}
  - do: sign reboot
    after: 43.917504617s
    with: {machine: w-1}
  - do: sign defrag
    after: 39.476487489s
    with: {leader: refused, machine: cp-1}
  - do: sign shutdown
    after: 50.352697915s
    with: {machine: cp-1}
  - do: aim
    after: 47.323272877s
    with: {accept the hold: set, dwell: set, earlier faults stop: set, interruptions end after: 3m25s, machine: cp-1, on a worker: set, stage: operation, start: signed reboot}
    interruptions:
      - do: revert
        with: {then wait: 11s}
  - do: live change
    after: 31.737479049s
  - do: sign restore
    after: 9.785409056s
  - do: foreign object
    after: 13.009099055s
  - do: live change
    after: 58.827108205s
  - do: lose answers
    after: 49.613155462s
    with: {calls: "2", machine: w-1}
  - do: aim
    after: 1m1.081745579s
    with: {by: mirror, earlier faults stop: set, hurt: soak.stops-mounts, machines: all, on a worker: set, stage: held rollout, start: hurt workloads}
