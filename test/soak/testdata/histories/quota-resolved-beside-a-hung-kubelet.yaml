# The end of a control plane's full database does not end the alarm about its kubelet.
seed: 2100047
setup: {budgets: set, cloud: set, freezes: set, further agents: "2", parallel workers: "4", reference: set, spare control planes in prod: set, waves: set, windows: set, workers: "3", zone of w-1: b, zone of w-2: b, zone of w-3: a, zones: set}
events:
  - do: store fault
    after: 4.64417883s
    with: {fault: hangs}
  - do: freeze agent
    after: 45.812238824s
    with: {calls: "16", for: 40s}
  - do: service hangs
    after: 14.533728472s
    with: {machine: cp-1}
  - do: raise versions
    after: 17.253203218s
  - do: etcd fills
    after: 19.811394181s
    with: {machine: cp-1}
  - do: toggle defragmentation
    after: 22.741164364s
  - do: heal agent
    after: 43.781130157s
  - do: heal agent
    after: 39.517209025s
  - do: kill agent
    after: 6.366060358s
    with: {calls: "2"}
