# One member loses its data and another's is damaged, during a paused shutdown. A restore repairs the cluster.
seed: 2900020
setup: {backups: set, busy: set, copy of the files: set, freezes: set, further agents: "1", further control planes: "2", hosted: set, reference: set, workers: "2", zone of w-1: b, zone of w-2: b, zones: set}
events:
  - do: block drain
    after: 7.02523394s
    with: {machine: cp-2}
  - do: sign forfeit
    after: 22.021491874s
    with: {machine: cp-2}
  - do: member breaks
    after: 39.634185774s
    with: {damaged data: set, machine: cp-3}
  - do: resume or cancel
    after: 5.705421514s
  - do: add worker
    after: 13.812899998s
  - do: sign backup
    after: 21.398308865s
  - do: forge operation
    after: 17.906349705s
    with: {action: shutdown, forgery: "1", machine: w-3}
  - do: shut down cluster
    after: 57.615019502s
    with: {interrupted: set}
  - do: sign backup
    after: 20.497110715s
  - do: sign defrag
    after: 35.221975092s
    with: {leader: refused, machine: cp-2}
  - do: Kubernetes outage
    after: 54.835068412s
  - do: pause operation
    after: 1m0.509708605s
  - do: sign removal
    after: 31.811501414s
    with: {control plane: set, machine: cp-3}
  - do: network fault
    after: 24.326803821s
    with: {fault: slow, machine: cp-1}
  - do: isolate machine
    after: 39.372362081s
    with: {machine: w-1}
  - do: live change
    after: 38.983761756s
  - do: lose quorum
    after: 24.285480291s
  - do: lose answers
    after: 33.123360546s
    with: {agent: "1", calls: "2", machine: cp-2}
  - do: sign forfeit
    after: 23.881920213s
    with: {machine: cp-2}
  - do: change with a reboot
    after: 20m36.674s
  - do: rotate CA
    after: 18.271688891s
    with: {first: talos}
  - do: sign reboot
    after: 36.198431422s
    with: {machine: cp-1}
  - do: network fault
    after: 46.821570268s
    with: {agent: "1", fault: hangs, machine: cp-3}
  - do: freeze agent
    after: 40.629876852s
    with: {agent: "1", calls: "30", for: 31s}
  - do: invalid commit
    after: 20m36.388s
    with: {mistake: field}
  - do: store fault
    after: 28.75597254s
    with: {fault: unavailable}
  - do: forge operation
    after: 30.097176812s
    with: {action: shutdown, forgery: "4", machine: cp-1}
  - do: aim
    after: 3.926456376s
    with: {by: sysctl, changes all machines: set, earlier faults stop: set, hurt: soak.loses-driver, machines: all, on a worker: set, stage: held rollout, start: hurt workloads}
  - do: lose answers
    after: 37.702223836s
    with: {calls: "1", machine: cp-1}
operator: {resume op-5: set, resume op-13: set}
