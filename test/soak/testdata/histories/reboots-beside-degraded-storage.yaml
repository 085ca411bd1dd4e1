# Longhorn is not declared, and one of its replicas has failed. A change that needs reboots waits for it.
seed: 1
setup: {further control planes: "2"}
events:
  - do: settle
    after: 1m
  - do: degrade storage
    after: 1m
    with: {machine: cp-3}
  - do: change with a reboot
    after: 5m
  - do: wait
    after: 20m
