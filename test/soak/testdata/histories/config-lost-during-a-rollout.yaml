# A control plane loses its config while the others reboot for a change. It returns with its data after a new approval.
seed: 1
setup: {further control planes: "2"}
events:
  - do: settle
    after: 1m
  - do: change with a reboot
    after: 1m
  - do: lose config
    after: 30s
    with: {machine: cp-2}
  - do: wait
    after: 10m
