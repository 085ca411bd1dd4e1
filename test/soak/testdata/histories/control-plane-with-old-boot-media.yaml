# Git moves on while the only control plane is not installed. The operator boots the image that the status names.
seed: 2200060
setup: {during bootstrap: set, workers: "2"}
events:
  - do: power off
    after: 12.992178835s
    with: {machine: cp-1}
  - do: raise versions
    after: 9.983218991s
  - do: raise versions
    after: 47.348368775s
