# A plan must permit the installs in whichever order they run.
seed: 643027
setup: {apply: set, backups: set, cloud: set, copy of the files: set, freezes: set, further control planes: "2", tainted: w-2, taints: set, workers: "2", zone of w-1: a, zone of w-2: b, zones: set}
events:
  - do: sign restore
    after: 26.65170087s
    with: {newer snapshots: "1"}
  - do: aim
    after: 11.219093006s
    with: {dwell: set, earlier faults stop: set, interruptions end after: 47s, stage: drain, start: Talos upgrade}
    interruptions:
      - do: operation
        with: {same machine: set, then wait: 11s}
  - do: sign defrag
    after: 46.437336411s
    with: {leader: refused, machine: cp-2}
  - do: spoiled commit
    after: 46.020369514s
    with: {API server instead: set, setting: soak.refused}
  - do: sign reboot
    after: 21.488482246s
    with: {machine: cp-2}
  - do: sign reboot
    after: 3.300510115s
    with: {machine: cp-3}
  - do: invalid commit
    after: 23.867316987s
    with: {mistake: field}
  - do: sign reboot
    after: 45.313508012s
    with: {machine: cp-1}
  - do: heal agent
    after: 19.589991454s
  - do: power cycle
    after: 45.558186836s
    with: {machine: w-2}
  - do: network fault
    after: 5.231256869s
    with: {fault: hangs, machine: w-1}
  - do: heal agent
    after: 55.099748061s
  - do: sign shutdown
    after: 33.477963159s
    with: {machine: w-2}
