# While pods are refused, a later commit drains a worker and is held too. The correction still reaches the control planes.
seed: 930194
setup: {busy: set, cloud: set, further agents: "1", further control planes: "2", parallel workers: "4", reference: set, waves: set, workers: "3", zone of w-1: a, zone of w-2: b, zone of w-3: b, zones: set}
events:
  - do: power off
    after: 24.076709338s
    with: {machine: cp-2}
  - do: aim
    after: 45.192089621s
    with: {by: refused pods, earlier faults stop: set, hurt: soak.rejects-pods, on a worker: set, stage: held rollout, start: hurt workloads}
  - do: add worker
    after: 56.268023908s
  - do: Git outage
    after: 8.772808338s
  - do: change with a reboot
    after: 53.874152794s
  - do: freeze agent for long
    after: 43.610613069s
    with: {agent: "1", calls: "22", for: 9m12s}
  - do: store fault
    after: 11.183141134s
    with: {fault: unavailable}
  - do: freeze agent for long
    after: 27.511881846s
    with: {agent: "1", calls: "16", for: 3m59s}
  - do: aim
    after: 3.337430474s
    with: {broken: Talos, stage: stopped upgrade, start: broken upgrade}
