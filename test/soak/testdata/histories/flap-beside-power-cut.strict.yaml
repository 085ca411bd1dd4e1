# A flapping pod is no regression while a changed machine is off.
seed: 648084
setup: {budgets: set, busy: set, encrypted: set, freezes: set, further agents: "2", further control planes: "2", images: set, lasting faults: set, reference: set, skip lone worker: set, spare control planes in prod: set, tainted: w-2, taints: set, workers: "2", zone of w-1: b, zone of w-2: a, zones: set}
events:
  - do: kill agent
    after: 5.987462733s
    with: {calls: "11"}
  - do: live change
    after: 41.195607752s
  - do: sign restart
    after: 33.907284789s
    with: {machine: cp-2}
  - do: kill agent
    after: 53.628115366s
    with: {calls: "25"}
  - do: spoiled commit
    after: 46.767509475s
    with: {patch: a route that isolates the workers, route or volume instead: set, setting: soak.locks-out}
  - do: freeze agent
    after: 5.687203361s
    with: {agent: "2", calls: "10", for: 50s}
  - do: power off
    after: 39.743322489s
    with: {machine: cp-1}
  - do: power cycle
    after: 23.742744869s
    with: {machine: w-1}
  - do: aim
    after: 23.712190873s
    with: {stage: drain, start: change with a reboot}
