# An API server that starts under the alarm never gets ready, so no gate opens for the reboot with a larger quota.
seed: 3200291
setup: {apply: set}
events:
  - do: etcd fills
    after: 44.006534983s
    with: {live data: set, machine: cp-1}
  - do: power off
    after: 53.883268867s
    with: {machine: cp-1}
