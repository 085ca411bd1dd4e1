# A signed shutdown powers off a machine before it has passed the workload check.
seed: 2900112
setup: {budgets: set, busy: set, images: set, parallel workers: "2", reference: set, spare control planes in prod: set, waves: set, workers: "3", zone of w-1: b, zone of w-2: b, zone of w-3: b, zones: set}
events:
  - do: power off
    after: 58.908545163s
    with: {machine: w-1}
  - do: kill agent
    after: 45.540362638s
    with: {calls: "35"}
  - do: power cycle
    after: 51.595891908s
    with: {machine: cp-1}
  - do: heal agent
    after: 27.238554162s
  - do: grow
    after: 42.770477767s
  - do: aim
    after: 48.203165418s
    with: {dwell: set, earlier faults stop: set, interruptions end after: 4m22s, on a worker: set, stage: wave, start: Talos upgrade}
    interruptions:
      - do: operation
        with: {same machine: set, then wait: 38s}
      - do: commit
        with: {commit: broken config, machines: all, stops the boot: set, then wait: 16s}
  - do: aim
    after: 34.15385497s
    with: {by: sysctl, dwell: set, earlier faults stop: set, hurt: soak.stops-mounts, interruptions end after: 4m58s, machines: all, on a worker: set, stage: held rollout, start: hurt workloads}
    interruptions:
      - do: pause
        with: {then wait: 35s}
      - do: revert
        with: {then wait: 27s}
  - do: shut down cluster
    after: 9.241237299s
    with: {before cp-1: 7s, before cp-2: 59s, before cp-3: 28s, before w-1: 1s, before w-2: 1m25s, before w-3: 1m9s, before w-4: 53s, switch on: w-4, switch on (2): w-2, switch on (3): cp-3, switch on (4): cp-2, switch on (5): cp-1, switch on (6): w-3, switch on (7): w-1}
  - do: forge operation
    after: 8.289660719s
    with: {action: shutdown, forgery: "2", machine: w-1}
  - do: change with a reboot
    after: 1m0.773633807s
  - do: heal agent
    after: 52.104255387s
  - do: live change
    after: 15.492428661s
  - do: sign shutdown
    after: 30.913222502s
    with: {machine: cp-2}
  - do: network fault
    after: 1m1.544203127s
    with: {fault: slow, machine: w-2}
  - do: power cycle
    after: 13.184708439s
    with: {machine: cp-1}
  - do: aim
    after: 1m0.165457832s
    with: {by: label, earlier faults stop: set, hurt: soak.loses-driver, on a worker: set, stage: held rollout, start: hurt workloads}
