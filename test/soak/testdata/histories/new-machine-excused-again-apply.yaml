# Breaks false-ready. The five minutes of a new machine start again when the reason of its status changes, without an agent.
seed: 960573
setup: {apply: set, during bootstrap: set, workers: "1"}
events:
  - do: change with a reboot
    after: 13.914640106s
  - do: store fault
    after: 55.788127165s
    with: {fault: unavailable}
  - do: service hangs
    after: 46.302451289s
  - do: sign defrag
    after: 22.313290081s
    with: {leader: allowed, machine: cp-1}
  - do: network fault
    after: 58.610165741s
    with: {fault: hangs}
