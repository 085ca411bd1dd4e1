# A workload that has never worked is on Nodes that are down when the baseline is taken. It holds nothing.
seed: 940023
setup: {backups: set, budgets: set, busy: set, copy of the files: set, during bootstrap: set, further agents: "1", hosted: set, parallel workers: "3", reference: set, waves: set, workers: "3"}
events:
  - do: kill agent
    after: 25.494498725s
    with: {calls: "17"}
  - do: heal agent
    after: 17.474117838s
  - do: change with a reboot
    after: 12.363366142s
  - do: sign reboot
    after: 32.230848533s
    with: {machine: cp-1}
  - do: store fault
    after: 37.162465152s
    with: {agent: "1", fault: stale}
  - do: isolate machine
    after: 52.442414146s
    with: {machine: cp-1}
  - do: heal agent
    after: 28.09468667s
    with: {agent: "1"}
  - do: resume or cancel
    after: 1m0.476932215s
