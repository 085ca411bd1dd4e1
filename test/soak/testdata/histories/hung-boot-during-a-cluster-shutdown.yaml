# A cluster shutdown suspends an upgrade whose worker never finishes its boot. The upgrade must not excuse it forever.
seed: 2200078
setup: {busy: set, during bootstrap: set, further agents: "2", images: set, parallel workers: "4", waves: set, workers: "3", zone of w-1: b, zone of w-2: b, zone of w-3: a, zones: set}
events:
  - do: live change
    after: 47.057027444s
  - do: aim
    after: 14.480822727s
    with: {accept the hold: set, broken: API server, earlier faults stop: set, interruptions stay: set, stage: stopped upgrade, start: broken upgrade}
    interruptions:
      - do: manual cordon
        with: {other worker: "1", then wait: 3s}
      - do: revert
        with: {then wait: 13s}
  - do: aim
    after: 25.556941285s
    with: {interruptions stay: set, machine: w-1, on a worker: set, stage: operation, start: signed reboot}
    interruptions:
      - do: manual cordon
        with: {then wait: 18s}
  - do: freeze agent
    after: 47.586673038s
    with: {agent: "1", calls: "28", for: 1m37s}
  - do: isolate machine
    after: 52.217598875s
    with: {machine: w-1}
  - do: aim
    after: 54.779782927s
    with: {on a worker: set, stage: wave, start: Talos upgrade}
  - do: rotate CA
    after: 31.656181104s
    with: {first: kubernetes}
  - do: aim
    after: 25.751423159s
    with: {stage: wave, start: live change}
  - do: shut down cluster
    after: 50.419526289s
    with: {before cp-1: 1m21s, before w-1: 50s, before w-2: 31s, before w-3: 48s, before w-4: 16s, switch on: w-3, switch on (2): w-1, switch on (3): w-2, switch on (4): w-4, switch on (5): cp-1}
  - do: clock jump
    after: 46.807757879s
    with: {agent: "2", by: 4m40s}
  - do: drop call
    after: 5.808860878s
    with: {machine: w-2}
  - do: aim
    after: 40.147507177s
    with: {broken: installer, stage: stopped upgrade, start: broken upgrade}
  - do: Git outage
    after: 17.499152805s
    with: {agent: "2"}
  - do: clock jump
    after: 2.39739162s
    with: {agent: "2", by: -6m32s}
  - do: aim
    after: 55.27278484s
    with: {DaemonSet update: set, by: label, dwell: set, earlier faults stop: set, hurt: soak.crashes-pods, interruptions stay: set, stage: held rollout, start: hurt workloads}
    interruptions:
      - do: commit
        with: {commit: broken config, machines: later workers, stops the boot: set, then wait: 36s}
      - do: commit
        with: {commit: Kubernetes upgrade, then wait: 34s}
  - do: heal agent
    after: 9.400509555s
    with: {agent: "1"}
  - do: raise versions
    after: 54.037652582s
  - do: spoiled commit
    after: 33.138326822s
    with: {API server instead: set, boot instead: set, mistake: a time server that does not answer, need: a setting that hides the kubelet, path instead: set, setting: soak.locks-out}
  - do: revert versions
    after: 1m0.448162971s
  - do: rotate CA
    after: 9.077893542s
    with: {first: kubernetes}
  - do: sign restart
    after: 58.889643s
    with: {machine: w-3, retry instead: set}
  - do: etcd fills
    after: 1.7291676s
    with: {machine: cp-1}
  - do: network fault
    after: 1m0.611022075s
    with: {fault: hangs, machine: cp-1}
  - do: shut down cluster
    after: 5.067600899s
    with: {interrupted: set}
  - do: freeze agent
    after: 5.547483027s
    with: {agent: "1", at once: set, for: 1m39s}
  - do: kill agent
    after: 42.148494331s
    with: {calls: "24"}
  - do: drift
    after: 54.408173869s
    with: {machine: cp-1}
  - do: shut down cluster
    after: 1m17.254417821s
    with: {interrupted: set}
  - do: store fault
    after: 1m0.011589623s
    with: {fault: flaky}
  - do: invalid commit
    after: 30.604949212s
    with: {mistake: syntax}
operator: {resume op-2: set}
