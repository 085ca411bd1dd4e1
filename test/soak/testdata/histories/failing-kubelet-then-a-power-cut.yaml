# An alarm names a machine whose kubelet fails. It loses power before that alarm ends, so no second alarm is due.
seed: 2500178
setup: {budgets: set, calm: set, freezes: set, further agents: "2", further control planes: "2", images: set, skip lone worker: set, spare control planes in prod: set, tainted: w-2, taints: set, workers: "2", zone of w-1: b, zone of w-2: a, zones: set}
events:
  - do: aim
    after: 4.043031411s
    with: {changes all machines: set, dwell: set, interruptions end after: 3m56s, machines: workers, stage: stopped rollout, start: broken config, stops the boot: set}
    interruptions:
      - do: graceful stop
        with: {calls: "35", then wait: 11s, when: at once}
      - do: graceful stop
        with: {calls: "14", then wait: 15s, when: at a call}
  - do: aim
    after: 1m1.350157096s
    with: {broken: Talos, earlier faults stop: set, interruptions end after: 3m53s, on a worker: set, stage: stopped upgrade, start: broken upgrade}
    interruptions:
      - do: freeze
        with: {commit: none, then wait: 31s}
      - do: pause
        with: {then wait: 34s, whole cluster: set}
  - do: aim
    after: 40.616580522s
    with: {interruptions stay: set, on a worker: set, stage: reboot, start: change with a reboot}
    interruptions:
      - do: freeze
        with: {commit: change with a reboot, then wait: 19s}
      - do: read
        with: {then wait: 29s}
  - do: aim
    after: 22.784951146s
    with: {changes all machines: set, dwell: set, interruptions stay: set, machines: all, stage: stopped rollout, start: broken config}
    interruptions:
      - do: power cut
        with: {of: machine, then wait: 38s}
      - do: pause
        with: {then wait: 15s}
