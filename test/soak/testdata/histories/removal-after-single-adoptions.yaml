# The machines are adopted one by one, and keep the old state ID until an upgrade. A removal must name the new state.
seed: 2400016
setup: {apply: set, backups: set, budgets: set, during bootstrap: set, freezes: set, further agents: "2", further control planes: "2", parallel workers: "4", reference: set, waves: set, windows: set, workers: "3", zone of w-1: b, zone of w-2: b, zone of w-3: b, zones: set}
events:
  - do: renew approval
    after: 31.484226692s
    with: {change of hands instead: set}
  - do: power off
    after: 25.350464102s
    with: {machine: w-2}
  - do: power cycle
    after: 13.258957004s
    with: {machine: w-1}
  - do: sign restart
    after: 20.262568985s
    with: {machine: cp-3}
  - do: shrink
    after: 28.013416342s
    with: {then reboot: set, then reboot (2): set}
  - do: aim
    after: 43.925508554s
    with: {changes all machines: set, earlier faults stop: set, machines: workers, on a worker: set, stage: stopped rollout, start: broken config, stops the boot: set}
  - do: sign backup
    after: 49.920681953s
  - do: sign defrag
    after: 23.068820151s
    with: {leader: allowed, machine: cp-3}
  - do: sign restore
    after: 26.804906792s
    with: {newer snapshots: "2"}
  - do: forge operation
    after: 19.611052369s
    with: {action: reboot, forgery: "4", machine: w-1}
  - do: isolate machine
    after: 43.363030553s
    with: {machine: w-2}
  - do: heal agent
    after: 30.251592436s
  - do: clock jump
    after: 21.687108604s
    with: {by: -5m54s}
  - do: rotate CA
    after: 54.456276754s
    with: {first: kubernetes}
  - do: network fault
    after: 51.443278251s
    with: {fault: refused, machine: w-1}
  - do: worker dies
    after: 13.823456685s
    with: {machine: w-1}
  - do: shut down cluster
    after: 39.762669758s
  - do: aim
    after: 17.141094589s
    with: {earlier faults stop: set, on a worker: set, stage: drain, start: Talos upgrade}
  - do: sign restart
    after: 27.957135273s
    with: {machine: cp-2, retry instead: set}
  - do: heal agent
    after: 37.299193819s
  - do: sign reboot
    after: 26.835323327s
    with: {machine: cp-2}
  - do: etcd fills
    after: 44.123454817s
    with: {live data: set, machine: cp-1}
  - do: network fault
    after: 45.387543148s
    with: {fault: hangs, machine: cp-1}
  - do: freeze agent
    after: 43.8584025s
    with: {at once: set, for: 1m21s}
  - do: member breaks
    after: 6.509948801s
    with: {damaged data: set, machine: cp-2}
  - do: heal agent
    after: 21.527729454s
  - do: aim
    after: 7.155184006s
    with: {changes all machines: set, machines: all, on a worker: set, stage: failing config, start: broken config}
  - do: heal agent
    after: 35.746599604s
operator: {resume 20261129-adopt-cluster-prod: set, resume op-6: set, then reboot (2): set, then reboot (3): set, then reboot (6): set, then reboot (8): set, then reboot (16): set, then reboot (17): set, then reboot (18): set, then reboot (23): set, then reboot (24): set, then reboot (25): set, then reboot (29): set, then reboot (32): set, then reboot (33): set, then reboot (34): set, then reboot (37): set, then reboot (38): set, then reboot (40): set, then reboot (41): set, then reboot (45): set, then reboot (51): set}
