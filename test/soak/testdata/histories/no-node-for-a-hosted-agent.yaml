# etcd fills before any Node is Ready. The agent must stay outside the cluster long enough to settle an unknown wipe.
seed: 2100550
setup: {busy: set, during bootstrap: set, freezes: set, further control planes: "2", hosted: set, reference: set, workers: "2", zone of w-1: b, zone of w-2: b, zones: set}
events:
  - do: drop call
    after: 36.971649779s
    with: {machine: cp-1}
  - do: heal agent
    after: 8.691412918s
  - do: freeze agent
    after: 9.824039583s
    with: {at once: set, for: 51s}
  - do: sign removal
    after: 47.331417328s
    with: {machine: w-2, then reboot: set}
  - do: kill agent
    after: 7.053955022s
    with: {calls: "51"}
  - do: etcd fills
    after: 19.202126204s
    with: {live data: set, machine: cp-3}
  - do: sign reboot
    after: 16.203938894s
    with: {machine: w-1}
  - do: spoiled commit
    after: 38.953956674s
    with: {mistake: a time server that does not answer, patch: a volume without a disk, path instead: set, route or volume instead: set, setting: soak.locks-out}
