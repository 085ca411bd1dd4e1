# A shutdown is never sent, and the only control plane loses its data. The failed operation does not explain that outage.
seed: 2500192
setup: {backups: set, busy: set, copy of the files: set, copy of the files (2): set, during bootstrap: set, encrypted: set, freezes: set, further agents: "2", hosted: set, parallel workers: "2", promotion: set, waves: set, workers: "3", zone of w-1: b, zone of w-2: b, zone of w-3: b, zones: set}
events:
  - do: sign forfeit
    after: 10.927674995s
    with: {cluster: "1", machine: cp-1}
  - do: sign forfeit
    after: 39.439139828s
    with: {machine: cp-1}
  - do: add worker
    after: 27.025857097s
    with: {cluster: "1"}
  - do: rotate CA
    after: 33.473423145s
    with: {first: kubernetes}
  - do: network fault
    after: 36.638637169s
    with: {fault: slow, machine: w-3}
  - do: sign restore
    after: 2.059523152s
    with: {newer snapshots: "1"}
  - do: heal agent
    after: 14.992429884s
    with: {agent: "1"}
  - do: sign shutdown
    after: 14.125329193s
    with: {cluster: "1", machine: cp-1}
  - do: lose quorum
    after: 21.583824794s
    with: {cluster: "1", no restore: set}
  - do: worker dies
    after: 25.218443272s
    with: {machine: w-1}
  - do: power cycle
    after: 50.019566149s
    with: {machine: w-3}
  - do: Kubernetes outage
    after: 6.610703051s
    with: {cluster: "1"}
  - do: store fault
    after: 29.552938797s
    with: {fault: unavailable}
