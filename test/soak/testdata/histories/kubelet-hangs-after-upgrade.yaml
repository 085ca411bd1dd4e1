# A hold must end once a kubelet that hung after its upgrade is repaired.
seed: 645259
setup: {apply: set, busy: set, cloud: set, further agents: "1", parallel workers: "3", spare control planes in prod: set, waves: set, workers: "4", zone of w-1: a, zone of w-2: b, zone of w-3: b, zone of w-4: b, zones: set}
events:
  - do: store fault
    after: 53.762638801s
    with: {fault: stale}
  - do: aim
    after: 15.331672581s
    with: {broken: API server, dwell: set, interruptions end after: 10s, stage: stopped upgrade, start: broken upgrade}
    interruptions:
      - do: operation
        with: {other worker: "3", then wait: 24s}
      - do: manual cordon
        with: {then wait: 8s}
  - do: aim
    after: 30.498883389s
    with: {earlier faults stop: set, interruptions end after: 3m7s, stage: wave, start: live change}
    interruptions:
      - do: graceful stop
        with: {calls: "16", then wait: 36s, when: at an intent}
  - do: aim
    after: 31.706099399s
    with: {by: mirror, changes all machines: set, hurt: soak.stops-mounts, interruptions stay: set, machines: later workers, stage: held rollout, start: hurt workloads}
    interruptions:
      - do: pause
        with: {then wait: 10s, whole cluster: set}
  - do: heal agent
    after: 49.28534416s
  - do: forge operation
    after: 6.215172016s
    with: {action: reboot, forgery: "3", machine: w-2}
  - do: network fault
    after: 16.580592131s
    with: {fault: refused, machine: w-1}
  - do: toggle defragmentation
    after: 34.110817742s
  - do: network fault
    after: 57.566754337s
    with: {fault: hangs, machine: w-1}
  - do: network fault
    after: 3.528306639s
    with: {fault: hangs, machine: w-2}
  - do: aim
    after: 20.501649203s
    with: {earlier faults stop: set, interruptions stay: set, stage: wave, start: Talos upgrade}
    interruptions:
      - do: observe mode
        with: {then wait: 3s}
  - do: freeze agent
    after: 16.276034615s
    with: {at once: set, for: 47s}
  - do: service hangs
    after: 2.045487415s
    with: {machine: cp-1}
