# 'ichor apply' must end when shutdowns meet a config that stops the boot.
seed: 647407
setup: {apply: set, budgets: set, busy: set, freezes: set, further agents: "2", spare control planes in prod: set, taints: set, zones: set}
events:
  - do: sign shutdown
    after: 25.293994141s
    with: {machine: cp-1}
  - do: forge operation
    after: 35.103503217s
    with: {action: shutdown, forgery: "4", machine: cp-1}
  - do: aim
    after: 33.851385678s
    with: {changes all machines: set, machines: later workers, on a worker: set, stage: stopped rollout, start: broken config, stops the boot: set}
  - do: Kubernetes outage
    after: 2.106847074s
  - do: sign reboot
    after: 13.321954866s
    with: {machine: cp-1}
  - do: sign defrag
    after: 39.505133827s
    with: {leader: allowed, machine: cp-1}
  - do: raise versions
    after: 26.956682393s
  - do: shut down cluster
    after: 41.76198208s
  - do: power on
    after: 57.895737428s
  - do: shut down cluster
    after: 40s
  - do: toggle defragmentation
    after: 52.397679173s
  - do: forge operation
    after: 51.814398724s
    with: {action: reboot, forgery: "4", machine: cp-1}
operator: {resume op-4: set, resume op-6: set}
