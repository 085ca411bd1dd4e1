# A thawed agent announces a machine that has rebooted and fails again at once. That alarm stays open, and is not repeated.
seed: 950104
setup: {cloud: set, freezes: set, further control planes: "2", images: set, spare control planes in prod: set}
events:
  - do: freeze agent for long
    after: 45.540508236s
    with: {calls: "2", for: 6m33s}
  - do: sign forfeit
    after: 41.077583047s
    with: {machine: cp-1}
  - do: kill agent
    after: 3.323112256s
    with: {calls: "56"}
  - do: freeze agent for long
    after: 38.969388862s
    with: {calls: "14", for: 6m57s}
  - do: power off
    after: 3.996410124s
    with: {machine: cp-1}
  - do: heal agent
    after: 1m0.286726363s
  - do: aim
    after: 46.621929039s
    with: {changes all machines: set, dwell: set, earlier faults stop: set, interruptions end after: 4m54s, machines: workers, stage: failing config, start: broken config, stops the boot: set}
    interruptions:
      - do: freeze
        with: {commit: change with a reboot, then wait: 27s}
      - do: read
        with: {then wait: 3s}
