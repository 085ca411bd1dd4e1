# A Node is not Ready while the agent reaches no control plane, so no alarm can name it.
seed: 2900048
setup: {budgets: set, busy: set, during bootstrap: set, images: set, promotion: set, workers: "2"}
events:
  - do: clock jump
    after: 32.306504362s
    with: {by: -6m14s}
  - do: block drain
    after: 59.148782979s
    with: {machine: cp-1}
  - do: live change
    after: 26.181326532s
  - do: network fault
    after: 38.085301525s
    with: {cluster: "1", fault: hangs, machine: w-1}
  - do: network fault
    after: 8.869521102s
    with: {fault: refused, machine: cp-1}
  - do: Git outage
    after: 10.359560932s
  - do: spoiled commit
    after: 40.791036908s
    with: {boot instead: set, cluster: "1", need: a firewall without trustd's port, setting: soak.locks-out}
  - do: isolate machine
    after: 38.482358876s
    with: {machine: w-2}
  - do: block drain
    after: 7.298259175s
    with: {machine: w-2, volume instead: set}
  - do: aim
    after: 33.190595111s
    with: {machines: all, on a worker: set, stage: stopped rollout, start: broken config}
  - do: sign forfeit
    after: 21.409855233s
    with: {cluster: "1", machine: cp-1}
  - do: power off
    after: 17.078545258s
    with: {machine: w-1}
  - do: sign reboot
    after: 25.724855122s
    with: {cluster: "1", machine: w-1}
  - do: sign reboot
    after: 47.976050741s
    with: {cluster: "1", machine: cp-1}
  - do: aim
    after: 23.432754072s
    with: {changes all machines: set, machines: all, on a worker: set, stage: stopped rollout, start: broken config, stops the boot: set}
