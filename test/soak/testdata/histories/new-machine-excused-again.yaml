# Breaks false-ready. The five minutes of a new machine start again when the reason of its status changes.
seed: 960211
setup: {during bootstrap: set, workers: "2"}
events:
  - do: isolate machine
    after: 31.303618218s
    with: {machine: w-2}
  - do: store fault
    after: 31.756085366s
    with: {fault: unavailable}
  - do: drop call
    after: 24.985541608s
    with: {machine: w-1}
  - do: sign defrag
    after: 61.344128801s
    with: {leader: allowed, machine: cp-1}
  - do: service hangs
    after: 31.272404165s
