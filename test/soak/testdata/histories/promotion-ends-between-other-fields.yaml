# The operator ends a promotion whose field stands between others. The file must stay valid.
seed: 2400032
setup: {apply: set, backups: set, budgets: set, busy: set, copy of the files: set, copy of the files (2): set, further agents: "1", further control planes: "2", promotion: set, spare control planes in edge: set, workers: "2", zone of w-1: a, zone of w-2: b, zones: set}
events:
  - do: rotate CA
    after: 42.031811536s
    with: {first: kubernetes}
  - do: aim
    after: 36.666107987s
    with: {DaemonSet update: set, accept the hold: set, by: sysctl, changes all machines: set, dwell: set, earlier faults stop: set, hurt: soak.loses-device, interruptions end after: 3m28s, machines: workers, on a worker: set, stage: held rollout, start: hurt workloads}
    interruptions:
      - do: power cut
        with: {of: other worker, then wait: 29s}
      - do: manual cordon
        with: {then wait: 35s}
  - do: store fault
    after: 32.404289571s
    with: {fault: flaky}
  - do: sign restore
    after: 45.743815869s
    with: {cluster: "1", newer snapshots: "2"}
  - do: sign backup
    after: 6.031628308s
  - do: power cycle
    after: 19.567752914s
    with: {cluster: "1", machine: w-1}
  - do: aim
    after: 13.426954199s
    with: {stage: install, start: Talos upgrade}
  - do: aim
    after: 4.990040497s
    with: {broken: installer, on a worker: set, stage: stopped upgrade, start: broken upgrade}
  - do: live change
    after: 54.044039138s
  - do: kill agent
    after: 40.05807096s
    with: {calls: "29"}
  - do: raise versions
    after: 40.633173618s
  - do: live change
    after: 45.370693429s
    with: {cluster: "1"}
  - do: sign reboot
    after: 16.669506493s
    with: {cluster: "1", machine: w-1}
  - do: power off
    after: 44.317960122s
    with: {machine: cp-3}
  - do: aim
    after: 58.442349135s
    with: {accept the hold: set, earlier faults stop: set, interruptions end after: 2m40s, machine: cp-1, stage: operation, start: signed reboot}
    interruptions:
      - do: manual cordon
        with: {then wait: 11s}
  - do: live change
    after: 25.355229468s
    with: {cluster: "1"}
  - do: clock jump
    after: 31.788197924s
    with: {by: 8m44s}
  - do: network fault
    after: 55.913492529s
    with: {fault: refused, machine: w-1}
  - do: sign shutdown
    after: 44.947935009s
    with: {machine: cp-2}
  - do: sign restore
    after: 25.032198694s
  - do: invalid commit
    after: 52.938953722s
    with: {mistake: kind}
  - do: shut down cluster
    after: 18.01304589s
    with: {cluster: "1"}
  - do: sign restore
    after: 30.245425647s
    with: {newer snapshots: "1"}
  - do: sign forfeit
    after: 29.639268823s
    with: {machine: cp-1}
  - do: raise versions
    after: 11.801240361s
  - do: forge operation
    after: 41.975033067s
    with: {action: reboot, cluster: "1", forgery: "3", machine: w-1}
  - do: store fault
    after: 54.34278767s
    with: {fault: flaky}
operator: {resume op-9: set}
