# The cluster must recover after most of etcd has lost its data, even if a printed reboot does not help.
seed: 645312
setup: {backups: set, budgets: set, copy of the files: set, further agents: "2", further control planes: "2", images: set, parallel workers: "3", reference: set, waves: set, workers: "4", zone of w-1: b, zone of w-2: b, zone of w-3: b, zone of w-4: b, zones: set}
events:
  - do: lose quorum
    after: 37.595983275s
  - do: heal agent
    after: 36.564681414s
    with: {agent: "2"}
  - do: live change
    after: 17.204082419s
  - do: shrink
    after: 53.976731419s
    with: {then reboot: set}
  - do: aim
    after: 43.36245644s
    with: {dwell: set, earlier faults stop: set, interruptions end after: 4m35s, machines: all, stage: stopped rollout, start: broken config}
    interruptions:
      - do: pause
        with: {then wait: 20s, whole cluster: set}
  - do: forge operation
    after: 56.92901754s
    with: {action: shutdown, forgery: "3", machine: w-3}
  - do: add worker
    after: 38.266443424s
  - do: store fault
    after: 47.281760729s
    with: {agent: "1", fault: hangs}
  - do: kill agent
    after: 5.808390674s
    with: {calls: "39"}
  - do: aim
    after: 42.866493367s
    with: {changes all machines: set, earlier faults stop: set, machines: all, on a worker: set, stage: rollback, start: broken boot}
operator: {resume op-2: set, resume op-10: set}
