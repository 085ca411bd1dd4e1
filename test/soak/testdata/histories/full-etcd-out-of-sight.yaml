# etcd fills up while the agent has no route to its only member. The alarm can name only that member.
seed: 2600357
setup: {budgets: set, cloud: set, during bootstrap: set, parallel workers: "4", reference: set, waves: set, workers: "3"}
events:
  - do: sign reboot
    after: 41.168138086s
    with: {machine: cp-1}
  - do: aim
    after: 10.520896826s
    with: {interruptions end after: 4m18s, stage: wave, start: Talos upgrade}
    interruptions:
      - do: pause
        with: {then wait: 26s, whole cluster: set}
  - do: network fault
    after: 35.71247014s
    with: {fault: refused, machine: cp-1}
  - do: sign reboot
    after: 29.491828829s
    with: {machine: w-3}
  - do: live change
    after: 4.776130594s
  - do: etcd fills
    after: 17.193956056s
    with: {live data: set, machine: cp-1}
  - do: aim
    after: 45.293132317s
    with: {dwell: set, interruptions end after: 24s, on a worker: set, stage: wave}
    interruptions:
      - do: commit
        with: {commit: broken config, machines: workers, stops the boot: set, then wait: 20s}
