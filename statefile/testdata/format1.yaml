# Each case is a part of a state in format 1, and the same part in format 2. The test adds the schemaVersion.
# The histories in test/soak cover what the last release wrote. These cases add what only earlier ones did.

- name: work on one machine
  from:
    intent: {action: reboot, machine: w-1, digest: c2, facts: {boot: b1}, outcome: refused, message: "not sent: too late"}
    rollout: {machine: w-1, phase: reboot, failing: "kubelet,node", stopped: "it is down; revert", diagnosis: &diagnosis {cause: it is down, remedies: [{steps: [{kind: edit, text: revert}]}]}}
    rollback: {machine: w-1, cause: kubelet}
    upgrade: {reason: UpgradeStopped, node: {machine: cp-1, phase: reboot, reason: RolledBack, stopped: it fell back}}
  to:
    flights:
      - node: {machine: cp-1, phase: reboot, failure: RolledBack, stopped: it fell back}
      - intent: {action: reboot, owner: rollout, machine: w-1, digest: c2, outcome: refused, withdrawn: true, message: "not sent: too late"}
        rollout: {machine: w-1, phase: reboot, failing: [kubelet, node], stopped: *diagnosis}
        rollback: {machine: w-1, cause: kubelet}
    upgrade: {active: true, ready: {reason: UpgradeStopped}}

- name: a wave
  from:
    upgrade: {skippedSoaks: "Talos v1.13.7,Kubernetes v1.36.3", snapshot: "upgrade:17:etcd-image"}
    flights:
      - intent: {action: set-image, machine: w-1, facts: {image: "kubelet:2"}}
        component: {machine: w-1, component: kubelet, from: "kubelet:1", to: "kubelet:2", proxyFrom: "proxy:1", proxyTo: "proxy:2"}
      - intent: {action: install, machine: w-2, operation: d1, facts: {image: "installer:2"}, message: &early "the installer exited with code 1: pre-flight checks failed: no"}
  to:
    upgrade:
      skippedSoaks: [{stage: Talos, version: v1.13.7}, {stage: Kubernetes, version: v1.36.3}]
      snapshot: "upgrade:17:etcd-image"
      snapshotOccasion: etcd-image
    flights:
      - intent: {action: set-image, owner: upgrade, inWave: true, machine: w-1, facts: {component: kubelet, image: "kubelet:2"}}
        component:
          machine: w-1
          images: [{component: kubelet, from: "kubelet:1", to: "kubelet:2"}, {component: kube-proxy, from: "proxy:1", to: "proxy:2"}]
      - intent: {action: install, owner: upgrade, inWave: true, machine: w-2, operation: d1, facts: {image: "installer:2"}, message: *early, failedEarly: true}

- name: owners
  from:
    flights:
      - intent: {machine: a, action: first-config}
      - intent: {machine: b, action: bootstrap, operation: d1, facts: {service: "17"}}
      - intent: {machine: c, action: reboot}
      - intent: {machine: d, action: reset-machine, operation: d1, facts: {then: powers off}}
      - intent: {machine: e, action: forfeit-leadership}
      - intent: {machine: f, action: config-stage, facts: {unstage: "yes"}}
      - intent: {machine: g, action: restart-service, facts: {service: kubelet, started: "17", hung: "yes"}}
      - intent: {machine: h, action: restart-service, facts: {vip: 192.0.2.1}}
      - intent: {machine: i, action: delete-kube-proxy, facts: {daemonset: u1}}
      - intent: {machine: j, action: wipe-disks, operation: d1, facts: {devices: "sda,sdb1"}}
  to:
    flights:
      - intent: {machine: a, inWave: true, action: first-config, owner: firstConfig}
      - intent: {machine: b, inWave: true, action: bootstrap, owner: bootstrap, operation: d1, facts: {service: "17"}}
      - intent: {machine: c, inWave: true, action: reboot, owner: join}
      - intent: {machine: d, inWave: true, action: reset-machine, owner: operation, operation: d1, facts: {powersOff: true}}
      - intent: {machine: e, inWave: true, action: forfeit-leadership, owner: defragment}
      - intent: {machine: f, inWave: true, action: config-stage, owner: unstage}
      - intent: {machine: g, inWave: true, action: restart-service, owner: hungKubelet, facts: {service: kubelet, started: "17"}}
      - intent: {machine: h, inWave: true, action: restart-service, owner: virtualIP, facts: {virtualIP: 192.0.2.1}}
      - intent: {machine: i, inWave: true, action: delete-kube-proxy, owner: kubeProxy, facts: {objectUID: u1}}
      - intent: {machine: j, inWave: true, action: wipe-disks, owner: operation, operation: d1, facts: {devices: [sda, sdb1]}}

- name: a rollout that has given up its drain still waits for a person
  from:
    machines: {w-1: {}}
    rollout: {machine: w-1, phase: drain, failures: 1, drainSettings: s1, cause: a budget, stopped: w-1 was not rebooted after 3 attempts, evacuation: {cordoned: true}}
  to:
    machines: {w-1: {failedDrain: {attempts: 3, settings: s1, cause: a budget}}}
    flights: [rollout: {machine: w-1, phase: lift, failures: 1, drainFailed: true, cause: a budget, evacuation: {cordoned: true}}]

- name: a rollout that was interrupted after a failed drain stays stopped
  from:
    machines: {w-1: {}}
    rollout: {machine: w-1, phase: lift, failures: 1, drainSettings: s1, stopped: an operation ended the wait}
  to:
    machines: {w-1: {}}
    flights: [rollout: {machine: w-1, phase: lift, failures: 1, drainFailed: true, stopped: an operation ended the wait}]

- name: failed drains of an upgrade
  from:
    machines: {w-1: {}}
    upgrade: {node: {machine: w-1, phase: drain, failures: 3, drainSettings: s1, reason: DrainFailed, stopped: a budget}}
  to:
    machines: {w-1: {failedDrain: {attempts: 3, settings: s1, cause: a budget}}}
    upgrade: {}
    flights: [node: {machine: w-1, phase: drain, failures: 3, failure: DrainFailed, stopped: a budget}]

- name: reboots that were held back
  from:
    machines:
      cp-1: {ready: &member {message: "control planes are changed only while etcd is healthy, but cp-2 is not a member"}}
      cp-2: {conditions: [&entry {type: BootEntryUnknown, message: "open its console, and press d"}]}
      w-1: {withheld: c2, ready: &freeze {message: it reboots at the end of a freeze}}
      w-2: {withheld: c2, ready: &window {message: "it reboots in a maintenance window (the next opens tomorrow, after the freeze)"}}
      w-3: {ready: *freeze}
  to:
    machines:
      cp-1: {rebootHold: member, ready: *member}
      cp-2: {rebootHold: bootEntry, bootEntryInDoubt: true, conditions: [*entry]}
      w-1: {rebootHold: freeze, withheld: c2, ready: *freeze}
      w-2: {rebootHold: freeze, withheld: c2, ready: *window}
      w-3: {ready: *freeze}

- name: facts in conditions
  from:
    ready: {reason: EtcdSplit}
    backups: {hourly: {ready: {reason: RestoreInProgress}, request: {digest: "upgrade:17:Talos", outcome: stored a, survivors: "cp-1,cp-2"}}}
    machines:
      cp-1:
        ready: {reason: Configuring, message: other words, diagnosis: *diagnosis}
        conditions:
          - {type: StorageUngated}
          - {type: ConfigRefused, since: &noon "2026-11-29T12:00:00Z", message: "it is down; revert", diagnosis: *diagnosis}
          - {type: InstallFailed, message: no disk}
          - {type: Drifted, message: &drift "its config was changed outside Ichor, and differs from Git in a, b"}
          - {type: EtcdExcluded, since: *noon}
  to:
    ready: {reason: EtcdSplit}
    standing: split
    backups:
      hourly:
        ready: {reason: RestoreInProgress}
        seesRestore: true
        request: {digest: "upgrade:17:Talos", preUpgrade: true, stored: true, outcome: stored a, survivors: [cp-1, cp-2]}
    machines:
      cp-1:
        ready: {reason: Configuring, message: other words}
        standing: installing
        refusal: {at: *noon, message: *diagnosis}
        installFailure: no disk
        drifted: true
        excluded: true
        excludedAt: *noon
        conditions:
          - {type: ConfigRefused, since: *noon, message: *diagnosis}
          - {type: InstallFailed, message: no disk}
          - {type: Drifted, message: *drift, subject: "a, b"}
          - {type: EtcdExcluded, since: *noon}

- name: facts that were never recorded
  from:
    machines: {w-1: {removed: true}, w-2: {removed: true, removalCreated: *noon}}
    trial: {commit: c3, findings: [{commit: c2}], sent: [{commit: c3, settings: s, awaiting: {manifests: [""], config: [w-1]}}]}
  to:
    machines: {w-1: {removed: true}, w-2: {removed: true, removalCreated: *noon, removalDated: true}}
    trial: {commit: c3, findings: [{commit: c2}], sent: [{commit: c2, unsurveyed: true}, {commit: c3, awaitsManifests: true, awaiting: {config: [w-1]}}]}

- name: dead fields, and a paused machine that counted as accepted
  from:
    trial:
      suspects: {w-1: {declared: {config: c2}}}
      machines:
        w-1: {phase: Accepted, missed: {config: [c1]}, edits: "a:1 b:2", parts: [{kind: config, previous: c0, lines: a b}]}
        w-2: {phase: Accepted}
      findings: [{machine: w-1, amended: true}]
  to:
    trial:
      machines:
        w-1: {phase: Checking, edits: [{setting: a, value: "1"}, {setting: b, value: "2"}], parts: [{kind: config, lines: [a, b]}]}
        w-2: {phase: Accepted}
      findings: [{machine: w-1}]

- name: a check of the workloads that preceded the trial
  from:
    latest: *noon
    revision: {applied: c2}
    machines: {w-1: {kubernetesVersion: v1.36.3}}
    changed: [cp-1]
    workloads:
      - {machine: w-1, component: kubelet, regressed: true, before: [{kind: Deployment, name: web, worse: true}, {kind: device, name: gpu, generation: 2}]}
  to:
    latest: *noon
    revision: {applied: c2}
    machines: {w-1: {kubernetesVersion: v1.36.3}}
    trial:
      phase: Watching
      since: *noon
      commit: c2
      last: w-1
      baseline: [{kind: Deployment, name: web, ready: 2147483647}]
      sent: [{commit: c2, unsurveyed: true}]
      machines:
        cp-1: {phase: Passed}
        w-1:
          phase: Changing
          commit: c2
          parts: &parts [{kind: kubernetes, component: kubelet, to: "kubelet:v1.36.3"}]
          before: [{kind: device, name: gpu}, {kind: machine, name: w-1}]
      findings:
        - {machine: w-1, kind: Deployment, name: web, symptom: Elsewhere, phase: Failed, since: *noon, commit: c2, parts: *parts, message: Deployment web is worse on w-1}

- name: a handover in progress
  from: {handover: {machine: cp-1, releases: 7}}
  to: {handover: {machine: cp-1, phase: queued, releases: 1}}

- name: a failed handover
  from: {handover: {machine: cp-1, releases: 12, failed: true}}
  to: {handover: {machine: cp-1, phase: failed, releases: 12, failed: true}}

- name: plain names of kernel modules
  from: {machines: {w-1: {kernel: {failed: [sysctl vm.swappiness], loaded: [module zfs, "module #0011223344556677"]}}}}
  to: {machines: {w-1: {kernel: {failed: [sysctl vm.swappiness], loaded: ["module #d45856628c9ad8a0", "module #0011223344556677"]}}}}

- name: a rotation that is not safe to leave paused
  from:
    rotation: {authority: kubernetes, phase: issue, operation: d1}
    operations:
      - {digest: d1, failureReason: "cp-1 is down; the rotation is safe to leave paused: repair it"}
      - {digest: d2, queuedBoots: {cp-1: b1, cp-2: "restart:", cp-3: "restart:b2"}}
  to:
    rotation: {authority: kubernetes, phase: issue, operation: d1}
    operations:
      - {digest: d1, failure: cp-1 is down}
      - {digest: d2, queuedBoots: {cp-1: {bootID: b1}, cp-2: {restarted: true}, cp-3: {bootID: b2, restarted: true}}}

- name: a force push
  from: {revision: {refused: {commit: c2, findings: [the branch was force-pushed]}}}
  to: {revision: {refused: {commit: c2, rewound: true, findings: [the branch was force-pushed]}}}
