# An example state for each activity in each of its conditions. The operation is always "other".
- name: nothing
  state: {}
- name: restore, running
  state:
    lock: &lock {holder: "operation:d1", reason: other}
    operations:
      - &op {name: other, digest: d1, acceptedAt: "2026-11-29T10:00:00Z", kind: etcd-restore, phase: Running, once: true}
- name: restore, paused before its marker
  state:
    operations: [{<<: *op, phase: Paused, unchanged: true}]
- name: restore, paused after its marker
  state:
    lock: *lock
    operations: [{<<: *op, phase: Paused, marked: true}]
- name: shutdown, taking its snapshot
  state:
    lock: *lock
    operations: [{<<: *op, kind: shutdown, shutdown: {}}]
- name: shutdown, stopping machines
  state:
    lock: *lock
    operations: [{<<: *op, kind: shutdown, shutdown: {prepared: true}}]
- name: shutdown, cluster off or returning
  state:
    operations: [{<<: *op, kind: shutdown, phase: ShutDown, step: "off", shutdown: {prepared: true}}]
- name: shutdown, paused before its first call
  state:
    operations: [{<<: *op, kind: shutdown, phase: Paused, unchanged: true, shutdown: {prepared: true}}]
- name: shutdown, paused after its first call
  state:
    operations: [{<<: *op, kind: shutdown, phase: Paused, shutdown: {prepared: true}}]
- name: shutdown, cluster off during a paused CA rotation
  state:
    rotation: {authority: talos, phase: issue, operation: d2}
    operations:
      - {<<: *op, name: rotation, digest: d2, kind: ca-rotation, phase: Paused}
      - {<<: *op, kind: shutdown, phase: ShutDown, step: "off", shutdown: {prepared: true}}
- name: CA rotation, waiting for the health gates
  state:
    operations: [{<<: *op, kind: ca-rotation, step: gates}]
- name: CA rotation, running
  state:
    lock: *lock
    rotation: &rotation {authority: kubernetes, phase: issue, operation: d1}
    operations: [{<<: *op, kind: ca-rotation}]
- name: CA rotation, stalled while the API servers switch
  state:
    rotation: *rotation
    operations: [{<<: *op, kind: ca-rotation}]
- name: CA rotation, paused
  state:
    rotation: *rotation
    operations: [{<<: *op, kind: ca-rotation, phase: Paused}]
- name: CA rotation, without an operation
  state:
    rotation: {authority: kubernetes, phase: issue}
- name: upgrade, changing a machine
  state:
    lock: {holder: upgrade, reason: the upgrade of w-1}
    upgrade: {active: true}
    flights: [node: {machine: w-1}]
- name: upgrade, waiting or stopped
  state:
    upgrade: {active: true}
- name: upgrade, signed and paused
  state:
    upgrade: {}
    flights: [node: {machine: w-1}]
    operations: [{<<: *op, kind: node, action: upgrade, phase: Paused}]
- name: rollout, trying a config
  state:
    lock: &rollout {holder: rollout, reason: w-1}
    flights: [rollout: {machine: w-1, phase: tried}]
- name: rollout, changing a machine
  state:
    lock: *rollout
    flights: [rollout: {machine: w-1, phase: settle}]
- name: rollout, changing a machine without the lock
  state:
    flights: [rollout: {machine: w-1, phase: drain}]
- name: rollout, waiting to retry
  state:
    flights: [rollout: {machine: w-1, phase: again}]
- name: rollout, waiting to drain again
  state:
    flights: [rollout: {machine: w-1, phase: reboot-later}]
- name: rollout, stopped
  state:
    flights: [rollout: {machine: w-1, phase: settle, stopped: w-1 is not Ready}]
- name: join repair
  state:
    lock: {holder: joins, reason: cp-3}
- name: other operation, running
  state:
    lock: *lock
    operations: [{<<: *op, kind: node, action: reboot}]
- name: other operation, paused before a change
  state:
    operations: [{<<: *op, kind: node, action: reboot, phase: Paused, unchanged: true}]
- name: other operation, paused after a change
  state:
    operations: [{<<: *op, kind: node, action: reboot, phase: Paused}]
- name: other operation, its machine off
  state:
    operations: [{<<: *op, kind: node, action: shutdown, phase: ShutDown}]
- name: other operation, paused and of a later version
  state:
    operations: [{<<: *op, kind: node, action: unknown, phase: Paused}]
- name: scheduled backup, taking a snapshot
  state:
    backups: {hourly: {attempt: {}}}
