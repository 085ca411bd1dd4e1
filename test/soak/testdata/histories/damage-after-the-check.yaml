# Breaks false-success. The workload check ends while the commit waits for a worker that is off, and pods that fail afterwards are not seen.
seed: 930766
setup: {apply: set, busy: set, during bootstrap: set, spare control planes in prod: set, waves: set, workers: "3"}
events:
  - do: kill agent
    after: 24.519385072s
    with: {calls: "53"}
  - do: network fault
    after: 56.680045314s
    with: {fault: refused, machine: cp-2}
  - do: heal agent
    after: 52.872414886s
  - do: aim
    after: 32.4341586s
    with: {by: sysctl, changes all machines: set, dwell: set, hurt: soak.stops-mounts, interruptions end after: 4m0s, machines: all, stage: held rollout, start: hurt workloads}
    interruptions:
      - do: pause
        with: {then wait: 33s}
      - do: power cut
        with: {of: other worker, then wait: 2s}
