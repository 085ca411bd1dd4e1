# A change stops mounts, and observe mode interrupts its hold. A commit then succeeds.
seed: 1400172
setup: {backups: set, busy: set, freezes: set, further agents: "2", further control planes: "2", hosted: set, spare control planes in prod: set, windows: set, workers: "2"}
events:
  - do: invalid commit
    after: 17.133955552s
    with: {mistake: field}
  - do: forge operation
    after: 1m1.704728775s
    with: {action: reboot, forgery: "4", machine: w-2}
  - do: sign defrag
    after: 43.130951943s
    with: {leader: allowed, machine: cp-3}
  - do: aim
    after: 5.410114617s
    with: {accept the hold: set, by: sysctl, dwell: set, earlier faults stop: set, hurt: soak.stops-mounts, interruptions end after: 4m5s, machines: all, stage: held rollout, start: hurt workloads}
    interruptions:
      - do: observe mode
        with: {then wait: 9s}
