# While pods are refused, an autoscaler gets a harmless later commit held. The correction still reaches each control plane.
seed: 930321
setup: {backups: set, busy: set, copy of the files: set, during bootstrap: set, encrypted: set, further agents: "1", further control planes: "2", hosted: set, parallel workers: "2", spare control planes in prod: set, waves: set, workers: "3", zone of w-1: b, zone of w-2: a, zone of w-3: b, zones: set}
events:
  - do: aim
    after: 19.791563225s
    with: {by: refused pods, earlier faults stop: set, hurt: soak.crashes-pods, stage: held rollout, start: hurt workloads}
  - do: sign removal
    after: 36.156651295s
    with: {machine: w-3, then reboot: set}
  - do: live change
    after: 30.661961249s
  - do: sign restart
    after: 53.104539424s
    with: {machine: w-2}
  - do: freeze agent
    after: 29.166091323s
    with: {agent: "1", at once: set, for: 22s}
  - do: sign removal
    after: 48.011674708s
    with: {control plane: set, machine: cp-3}
  - do: sign restore
    after: 42.51140042s
    with: {newer snapshots: "1"}
