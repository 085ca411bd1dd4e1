# A worker is installed with a harmful config, which another one replaces. It waits, because it has never had a working one.
seed: 2200263
setup: {backups: set, budgets: set, busy: set, cloud: set, copy of the files: set, freezes: set, further agents: "1", skip lone worker: set, spare control planes in prod: set, tainted: w-1, taints: set, workers: "1"}
events:
  - do: renew approval
    after: 17.128362954s
    with: {change of hands instead: set}
  - do: sign reboot
    after: 24.216461069s
    with: {machine: w-1}
  - do: sign forfeit
    after: 5.747239413s
    with: {machine: cp-1}
  - do: aim
    after: 21.07375402s
    with: {interruptions stay: set, on a worker: set, stage: Kubernetes step, start: Kubernetes upgrade}
    interruptions:
      - do: power cut
        with: {of: cluster, then wait: 18s}
  - do: Git outage
    after: 4.169129647s
  - do: live change
    after: 4.424624274s
  - do: forge operation
    after: 52.358683103s
    with: {action: shutdown, forgery: "3", machine: w-1}
  - do: lose quorum
    after: 14.228613579s
    with: {no restore: set}
  - do: Git outage
    after: 7.980977947s
    with: {agent: "1"}
  - do: renew approval
    after: 55.298000222s
    with: {machine: w-1}
  - do: rewind Git
    after: 5.09477769s
    with: {for: 1m33s}
  - do: sign backup
    after: 25.324441459s
  - do: add worker
    after: 3.047206972s
  - do: sign restart
    after: 32.027236914s
    with: {machine: w-2}
  - do: aim
    after: 33.0006301s
    with: {earlier faults stop: set, machines: workers, stage: failing config, start: broken config, stops the boot: set}
  - do: sign restore
    after: 54.175834631s
  - do: forge operation
    after: 38.318732568s
    with: {action: reboot, forgery: "4", machine: w-2}
  - do: too many control planes
    after: 38.125829315s
  - do: change with a reboot
    after: 38.372327717s
  - do: raise versions
    after: 43.093892669s
  - do: store fault
    after: 24.241394051s
    with: {agent: "1", fault: hangs}
  - do: change with a reboot
    after: 33.568448789s
  - do: isolate machine
    after: 49.123004413s
    with: {machine: w-2}
  - do: aim
    after: 20.853431884s
    with: {DaemonSet update: set, accept the hold: set, dwell: set, earlier faults stop: set, interruptions end after: 4m15s, machines: all, on a worker: set, stage: stopped rollout, start: broken config}
    interruptions:
      - do: manual cordon
        with: {then wait: 20s}
      - do: read
        with: {then wait: 3s}
