# A worker loses its room before the first commit has succeeded. The hold is right.
seed: 940166
setup: {backups: set, busy: set, copy of the files: set, during bootstrap: set, spare control planes in prod: set, workers: "2"}
events:
  - do: network fault
    after: 1m25s
    with: {fault: refused, machine: cp-1}
  - do: sign restart
    after: 19.735802606s
    with: {machine: w-1}
  - do: lose quorum
    after: 28.964822249s
  - do: heal agent
    after: 13.66531213s
  - do: change with a reboot
    after: 26.901272266s
  - do: raise versions
    after: 11.60733062s
  - do: aim
    after: 59.704728198s
    with: {by: no room, changes all machines: set, hurt: soak.rejects-pods, machines: workers, on a worker: set, stage: held rollout, start: hurt workloads}
