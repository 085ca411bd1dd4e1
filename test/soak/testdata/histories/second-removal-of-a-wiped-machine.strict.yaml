# A removal is cancelled after its wipe, and signed again. The machine needs no new approval.
seed: 920827
setup: {cloud: set, during bootstrap: set, freezes: set, further agents: "1", further control planes: "2", images: set, parallel workers: "3", waves: set, workers: "3", zone of w-1: b, zone of w-2: b, zone of w-3: b, zones: set}
events:
  - do: sign reboot
    after: 8.056141779s
    with: {machine: cp-3}
  - do: shrink
    after: 1m1.592817977s
    with: {then reboot: set, then reboot (2): set}
  - do: drop call
    after: 44.399462339s
    with: {machine: w-3}
  - do: rotate CA
    after: 22.118163146s
    with: {first: kubernetes}
  - do: pause operation
    after: 15.127159163s
  - do: power off
    after: 15.355433726s
    with: {machine: cp-2}
  - do: sign reboot
    after: 22.73258197s
    with: {machine: cp-1}
