# The status must not stay Healthy while an install call hangs and its machine loses power.
seed: 648036
setup: {apply: set, budgets: set, freezes: set, promotion: set, spare control planes in prod: set, windows: set, zones: set}
events:
  - do: raise versions
    after: 18.944085732s
    with: {cluster: "1"}
  - do: network fault
    after: 56.084525513s
    with: {cluster: "1", fault: hangs, machine: cp-1}
  - do: power off
    after: 160.346647170s
    with: {cluster: "1", machine: cp-1}
