# The built-in rules, in the form of the kind Policy. docs/rules.md describes the variables and functions that they use.
#
# expr must give true; when says on which objects it is asked; field is where a finding points; severity is error unless
# warning is said. A rule that names something that was (oldSelf, oldMachines, ...) is asked only where there is a base, and
# one that names cluster only where that cluster is there. Scopes that begin with removed see the objects of the base that
# are no longer there; the scope file sees each file that the fleet refers to.
apiVersion: ichor.maesh.dev/v1alpha1
kind: Policy
metadata: {name: built-in}
spec:
  rules:
  # At most count + 1 control planes may be approved: one more than etcd is meant to have, so that one can be replaced.
  # Only a machine that becomes an approved control plane is refused. Machines that a remove operation names don't count.
  - name: approval-cap
    scope: machine
    field: spec.approved
    when: >-
      self.spec.approved && self.spec.role == 'controlplane' && !removing(operations, self)
      && !(oldSelf.?spec.approved.orValue(false) && oldSelf.?spec.role.orValue('') == 'controlplane'
        && (!removing(oldOperations, oldSelf.value()) || removing(oldOperations, self)))
    expr: staying(approved(machines, 'controlplane'), operations).size() <= cluster.spec.controlPlane.count + 1
    message: >-
      cel.bind(all, staying(approved(machines, 'controlplane'), operations),
        "%s can't be approved: %s would be approved (%s) and count is %d, so at most %d may be; raise spec.controlPlane.count in %s or remove one first"
        .format([self.metadata.name, counted(all.size(), 'control plane'), names(all), cluster.spec.controlPlane.count,
          cluster.spec.controlPlane.count + 1, file(cluster)]))

  # A remove operation stays in the repository after its work is done. Which life of a machine it speaks of, the time of the
  # approval says: without a later one, a machine that is back would never count again.
  - name: approval-is-later
    scope: machine
    field: spec.approvalDecision.at
    when: >-
      self.spec.approved && removing(oldOperations, self)
      && !(oldSelf.?spec.approved.orValue(false) && removing(oldOperations, oldSelf.value()))
    expr: "!removing(operations, self)"
    message: >-
      cel.bind(removal, operations.filter(o, removing([o], self))[0],
        "%s can't be approved as it stands: %s (%s) names it, so it passes for a machine that is being removed; set spec.approvalDecision.at to a time after %s, when that operation was made, or delete the operation's files"
        .format([self.metadata.name, removal.metadata.name, file(removal), string(removal.spec.createdAt)]))

  # The other way round: a removal that was made before the approval speaks of an earlier life of the machine. Merged, it would
  # take nothing away, and no rule would have looked at what it takes.
  - name: removal-is-later
    scope: operation
    field: spec.createdAt
    when: >-
      self.spec.kind == 'node' && self.spec.node.action == 'remove' && oldSelf.?spec != optional.of(self.spec)
    expr: fleet.targets(self).all(m, !m.spec.approved || removing([self], m))
    message: >-
      cel.bind(m, fleet.targets(self)[0],
        "%s can't remove %s: it was made at %s, and %s was approved at %s (spec.approvalDecision.at in %s), which is later, so it speaks of an earlier life of the machine; write it anew with a later spec.createdAt, or set the time of the approval right"
        .format([self.metadata.name, m.metadata.name, string(self.spec.createdAt), m.metadata.name, string(m.spec.approvalDecision.at), file(m)]))

  # Control planes may be closed to workloads only while a worker is approved. Only the closing is refused: a cluster may be
  # created so, and other edits of it are no concern of this rule.
  - name: schedulable-needs-worker
    scope: cluster
    field: spec.controlPlane.schedulable
    when: oldSelf.?spec.controlPlane.schedulable.orValue(false) && !self.spec.controlPlane.schedulable
    expr: staying(approved(machines, 'worker'), operations).size() > 0
    message: >-
      "%s can't turn spec.controlPlane.schedulable to false: it has no approved worker, so nothing could run its workloads; approve a worker first"
      .format([self.metadata.name])

  # Where control planes are closed to workloads, the last approved worker may not stop being one: not by an edit, ...
  - name: last-worker
    scope: machine
    field: spec.approved
    when: >-
      !cluster.spec.controlPlane.schedulable
      && oldSelf.?spec.approved.orValue(false) && oldSelf.?spec.role.orValue('') == 'worker' && !removing(oldOperations, oldSelf.value())
      && !(self.spec.approved && self.spec.role == 'worker')
    expr: staying(approved(machines, 'worker'), operations).size() > 0
    message: >-
      "%s can't stop being an approved worker: no approved worker of %s would be left, and its control planes take no workloads; approve another worker first, or set spec.controlPlane.schedulable: true in %s"
      .format([self.metadata.name, cluster.metadata.name, file(cluster)])

  # ... not by its deletion or its move to another cluster (unless the cluster itself goes), ...
  - name: last-worker
    scope: removedMachine
    when: >-
      !cluster.spec.controlPlane.schedulable && self.spec.approved && self.spec.role == 'worker'
      && !removing(oldOperations, self) && !removing(operations, self)
    expr: staying(approved(machines, 'worker'), operations).size() > 0
    message: >-
      "%s can't be deleted: no approved worker of %s would be left, and its control planes take no workloads; approve another worker first, or set spec.controlPlane.schedulable: true in %s"
      .format([self.metadata.name, cluster.metadata.name, file(cluster)])

  # ... and not by a remove operation.
  - name: last-worker
    scope: operation
    field: spec.node.machineRef.name
    when: >-
      self.spec.kind == 'node' && self.spec.node.action == 'remove' && !cluster.spec.controlPlane.schedulable
      && oldSelf.?spec != optional.of(self.spec)
      && staying(approved(oldMachines, 'worker'), oldOperations).exists(m, removing([self], m))
    expr: staying(approved(machines, 'worker'), operations).size() > 0
    message: >-
      "%s can't remove %s: no approved worker of %s would be left, and its control planes take no workloads; approve another worker first, or set spec.controlPlane.schedulable: true in %s"
      .format([self.metadata.name, self.spec.node.machineRef.name, cluster.metadata.name, file(cluster)])

  # An approved control plane may not go when fewer than count would be left and count were there: not by an edit, ...
  # Lowering count first, or ichor.maesh.dev/allow-delete with the machine's own name on it in an earlier change, permits it.
  - name: control-plane-count
    scope: machine
    field: spec.approved
    when: >-
      oldSelf.?spec.approved.orValue(false) && oldSelf.?spec.role.orValue('') == 'controlplane' && !removing(oldOperations, oldSelf.value())
      && !(self.spec.approved && self.spec.role == 'controlplane')
      && oldSelf.value().metadata.annotations[?'ichor.maesh.dev/allow-delete'].orValue('') != self.metadata.name
    expr: >-
      cel.bind(needed, math.least(cluster.spec.controlPlane.count, oldCluster.?spec.controlPlane.count.orValue(5)),
        staying(approved(machines, 'controlplane'), operations).size() >= needed
        || staying(approved(oldMachines, 'controlplane'), oldOperations).size() < needed)
    message: >-
      "%s can't stop being an approved control plane: that leaves %s and count is %d; approve a replacement first, or lower spec.controlPlane.count in %s, or set the annotation ichor.maesh.dev/allow-delete: %s on it in an earlier change"
      .format([self.metadata.name, counted(staying(approved(machines, 'controlplane'), operations).size(), 'approved control plane'),
        cluster.spec.controlPlane.count, file(cluster), self.metadata.name])

  # ... not by its deletion or its move to another cluster (unless the cluster itself goes), ...
  - name: control-plane-count
    scope: removedMachine
    when: >-
      self.spec.approved && self.spec.role == 'controlplane' && !removing(oldOperations, self) && !removing(operations, self)
      && self.metadata.annotations[?'ichor.maesh.dev/allow-delete'].orValue('') != self.metadata.name
    expr: >-
      cel.bind(needed, math.least(cluster.spec.controlPlane.count, oldCluster.?spec.controlPlane.count.orValue(5)),
        staying(approved(machines, 'controlplane'), operations).size() >= needed
        || staying(approved(oldMachines, 'controlplane'), oldOperations).size() < needed)
    message: >-
      "%s can't be deleted: that leaves %s and count is %d; approve a replacement first, or lower spec.controlPlane.count in %s, or set the annotation ichor.maesh.dev/allow-delete: %s on it in an earlier change"
      .format([self.metadata.name, counted(staying(approved(machines, 'controlplane'), operations).size(), 'approved control plane'),
        cluster.spec.controlPlane.count, file(cluster), self.metadata.name])

  # ... and not by a remove operation, unless that says that the machine is gone for good: its replacement can't join before.
  - name: control-plane-count
    scope: operation
    field: spec.node.machineRef.name
    when: >-
      self.spec.kind == 'node' && self.spec.node.action == 'remove' && !self.spec.node.gone
      && oldSelf.?spec != optional.of(self.spec)
      && staying(approved(oldMachines, 'controlplane'), oldOperations).exists(m, removing([self], m)
        && m.metadata.annotations[?'ichor.maesh.dev/allow-delete'].orValue('') != m.metadata.name)
    expr: >-
      cel.bind(needed, math.least(cluster.spec.controlPlane.count, oldCluster.?spec.controlPlane.count.orValue(5)),
        staying(approved(machines, 'controlplane'), operations).size() >= needed
        || staying(approved(oldMachines, 'controlplane'), oldOperations).size() < needed)
    message: >-
      "%s can't remove %s: that leaves %s and count is %d; approve a replacement first, or lower spec.controlPlane.count in %s, or say gone: true if the machine is off for good"
      .format([self.metadata.name, self.spec.node.machineRef.name,
        counted(staying(approved(machines, 'controlplane'), operations).size(), 'approved control plane'),
        cluster.spec.controlPlane.count, file(cluster)])

  # The last control plane can't be removed: no other member could take it out of etcd, and nothing would be left. This is
  # asked where control-plane-count lets it pass.
  - name: last-control-plane
    scope: operation
    field: spec.node.machineRef.name
    when: >-
      self.spec.kind == 'node' && self.spec.node.action == 'remove' && oldSelf.?spec != optional.of(self.spec)
      && staying(approved(oldMachines, 'controlplane'), oldOperations).exists(m, removing([self], m)
        && (self.spec.node.gone || m.metadata.annotations[?'ichor.maesh.dev/allow-delete'].orValue('') == m.metadata.name
          || staying(approved(oldMachines, 'controlplane'), oldOperations).size()
            < math.least(cluster.spec.controlPlane.count, oldCluster.?spec.controlPlane.count.orValue(5))))
    expr: staying(approved(machines, 'controlplane'), operations).size() > 0
    message: >-
      "%s can't remove %s: no approved control plane of %s would be left; approve another one first"
      .format([self.metadata.name, self.spec.node.machineRef.name, cluster.metadata.name])

  # The releases of Talos are those in the tables of the Talos library that this program is built with.
  - name: talos-version
    scope: cluster
    field: spec.talosVersion
    expr: release(self.spec.talosVersion) in talosReleases()
    message: >-
      semver(self.spec.talosVersion).isGreaterThan(semver(talosReleases()[talosReleases().size() - 1] + '.0'))
      ? "%s can't run Talos %s: this ichor knows the releases %s to %s and nothing newer; use a newer ichor, or a %s version until then"
        .format([self.metadata.name, self.spec.talosVersion, talosReleases()[0], talosReleases()[talosReleases().size() - 1],
          talosReleases()[talosReleases().size() - 1]])
      : "%s can't run Talos %s: this ichor knows the releases %s to %s and nothing older; use a version of one of them"
        .format([self.metadata.name, self.spec.talosVersion, talosReleases()[0], talosReleases()[talosReleases().size() - 1]])

  # Each release of Talos takes some releases of Kubernetes and no others.
  - name: kubernetes-version
    scope: cluster
    field: spec.kubernetesVersion
    when: release(self.spec.talosVersion) in talosReleases()
    expr: release(self.spec.kubernetesVersion) in kubernetesReleases(self.spec.talosVersion)
    message: >-
      cel.bind(taken, kubernetesReleases(self.spec.talosVersion),
        "%s can't run Kubernetes %s on Talos %s, which takes the releases %s to %s; set spec.kubernetesVersion to a version of one of them%s"
        .format([self.metadata.name, self.spec.kubernetesVersion, self.spec.talosVersion, taken[0], taken[taken.size() - 1],
          semver(self.spec.kubernetesVersion).isGreaterThan(semver(taken[taken.size() - 1] + '.0')) ? ', or upgrade Talos first' : '']))

  # A config that is generated for a newer Talos may hold what an older one refuses or passes over.
  - name: contract-version
    scope: cluster
    field: spec.contract
    expr: "!semver(self.spec.contract + '.0').isGreaterThan(semver(release(self.spec.talosVersion) + '.0'))"
    message: >-
      "%s can't have configs generated for Talos %s and run Talos %s, which is older; set spec.contract: %s"
      .format([self.metadata.name, self.spec.contract, self.spec.talosVersion, release(self.spec.talosVersion)])

  # Older versions stay valid, so that their clusters keep their backups.
  - name: talos-too-old
    scope: cluster
    severity: warning
    field: spec.talosVersion
    when: release(self.spec.talosVersion) in talosReleases()
    expr: semver(self.spec.talosVersion).minor() >= 11
    message: >-
      "%s uses Talos %s, and Ichor upgrades only v1.11 and later; use talosctl to reach v1.11"
      .format([self.metadata.name, self.spec.talosVersion])

  # A machine's own version must pass the same checks as the cluster's.
  - name: talos-version
    scope: machine
    field: spec.talosVersion
    when: has(self.spec.talosVersion)
    expr: release(self.spec.talosVersion) in talosReleases()
    message: >-
      "%s cannot run Talos %s: this ichor supports %s to %s; use one of those, or a newer ichor"
      .format([self.metadata.name, self.spec.talosVersion, talosReleases()[0], talosReleases()[talosReleases().size() - 1]])

  - name: kubernetes-version
    scope: machine
    field: spec.talosVersion
    when: has(self.spec.talosVersion) && release(self.spec.talosVersion) in talosReleases()
    expr: release(cluster.spec.kubernetesVersion) in kubernetesReleases(self.spec.talosVersion)
    message: >-
      cel.bind(supported, kubernetesReleases(self.spec.talosVersion),
        "%s cannot run Kubernetes %s on Talos %s, which supports %s to %s; change spec.talosVersion here, or spec.kubernetesVersion in %s"
        .format([self.metadata.name, cluster.spec.kubernetesVersion, self.spec.talosVersion, supported[0], supported[supported.size() - 1], file(cluster)]))

  - name: contract-version
    scope: machine
    field: spec.talosVersion
    when: has(self.spec.talosVersion)
    expr: "!semver(cluster.spec.contract + '.0').isGreaterThan(semver(release(self.spec.talosVersion) + '.0'))"
    message: >-
      "%s cannot run Talos %s with configs generated for %s; raise spec.talosVersion"
      .format([self.metadata.name, self.spec.talosVersion, cluster.spec.contract])

  - name: talos-too-old
    scope: machine
    severity: warning
    field: spec.talosVersion
    when: has(self.spec.talosVersion) && release(self.spec.talosVersion) in talosReleases()
    expr: semver(self.spec.talosVersion).minor() >= 11
    message: >-
      "%s uses Talos %s, and Ichor upgrades only v1.11 and later; use talosctl to reach v1.11"
      .format([self.metadata.name, self.spec.talosVersion])

  # A canary or a held machine stays within one upgrade of its cluster.
  - name: talos-skew
    scope: machine
    field: spec.talosVersion
    when: has(self.spec.talosVersion)
    expr: math.abs(semver(self.spec.talosVersion).minor() - semver(cluster.spec.talosVersion).minor()) <= 1
    message: >-
      "%s cannot run Talos %s while %s runs %s; keep them within one minor version"
      .format([self.metadata.name, self.spec.talosVersion, cluster.metadata.name, cluster.spec.talosVersion])

  # This image has no schematics and is not published after Talos v1.13.
  - name: installer-image
    scope: cluster
    field: spec.install.image
    when: self.spec.install.image == 'ghcr.io/siderolabs/installer'
    expr: "!has(self.spec.install.schematic) && semver(self.spec.talosVersion).minor() < 14"
    message: >-
      "%s cannot use ghcr.io/siderolabs/installer with a schematic or from Talos v1.14; remove spec.install.image to use the Image Factory"
      .format([self.metadata.name])

  - name: installer-image
    scope: machine
    field: spec.install.image
    when: >-
      has(self.spec.install.image) ? self.spec.install.image == 'ghcr.io/siderolabs/installer'
      : cluster.spec.install.image == 'ghcr.io/siderolabs/installer' && (has(self.spec.talosVersion) || has(self.spec.install.schematic))
    expr: >-
      !has(self.spec.install.schematic) && !has(cluster.spec.install.schematic)
      && semver(self.spec.?talosVersion.orValue(cluster.spec.talosVersion)).minor() < 14
    message: >-
      "%s would install %s, which is not published; set spec.install.image to an Image Factory installer"
      .format([self.metadata.name, installer(cluster, self)])

  # A lower version is accepted so that a revert stops an upgrade. It downgrades no machine.
  - name: talos-upgrade
    scope: cluster
    severity: warning
    field: spec.talosVersion
    expr: "!semver(self.spec.talosVersion).isLessThan(semver(oldSelf.?spec.talosVersion.orValue(self.spec.talosVersion)))"
    message: >-
      "%s lowers Talos from %s to %s: upgraded machines keep their version until you run 'ichor run-op node upgrade --allow-downgrade'"
      .format([self.metadata.name, oldSelf.value().spec.talosVersion, self.spec.talosVersion])

  - name: talos-upgrade
    scope: machine
    severity: warning
    field: spec.talosVersion
    when: oldSelf.hasValue() && (has(self.spec.talosVersion) || has(oldSelf.value().spec.talosVersion)) && oldCluster.hasValue()
    expr: >-
      !semver(self.spec.?talosVersion.orValue(cluster.spec.talosVersion))
      .isLessThan(semver(oldSelf.?spec.?talosVersion.orValue(oldCluster.value().spec.talosVersion)))
    message: >-
      "%s lowers Talos from %s to %s: if it was upgraded, it keeps its version until you run 'ichor run-op node upgrade --allow-downgrade'"
      .format([self.metadata.name, oldSelf.?spec.?talosVersion.orValue(oldCluster.value().spec.talosVersion),
        self.spec.?talosVersion.orValue(cluster.spec.talosVersion)])

  # A machine can skip a minor version although its cluster does not, such as when a hold is removed.
  - name: talos-upgrade
    scope: machine
    field: spec.talosVersion
    when: oldSelf.hasValue() && (has(self.spec.talosVersion) || has(oldSelf.value().spec.talosVersion)) && oldCluster.hasValue()
    expr: >-
      semver(self.spec.?talosVersion.orValue(cluster.spec.talosVersion)).minor()
      - semver(oldSelf.?spec.?talosVersion.orValue(oldCluster.value().spec.talosVersion)).minor() <= 1
    message: >-
      cel.bind(was, oldSelf.?spec.?talosVersion.orValue(oldCluster.value().spec.talosVersion),
        "%s cannot go from Talos %s to %s in one step; upgrade it to v1.%d first"
        .format([self.metadata.name, was, self.spec.?talosVersion.orValue(cluster.spec.talosVersion), semver(was).minor() + 1]))

  # Talos moves one minor version at a time, and only where Talos itself permits it.
  - name: talos-upgrade
    scope: cluster
    field: spec.talosVersion
    when: >-
      oldSelf.hasValue() && semver(oldSelf.value().spec.talosVersion).isLessThan(semver(self.spec.talosVersion))
      && release(self.spec.talosVersion) in talosReleases()
    expr: >-
      cel.bind(was, semver(oldSelf.value().spec.talosVersion), cel.bind(is, semver(self.spec.talosVersion),
        was.major() == is.major() && is.minor() - was.minor() <= 1
        && upgradeProblem(oldSelf.value().spec.talosVersion, self.spec.talosVersion) == ''))
    message: >-
      cel.bind(was, semver(oldSelf.value().spec.talosVersion), cel.bind(is, semver(self.spec.talosVersion),
        was.major() == is.major() && is.minor() - was.minor() <= 1
        ? "%s can't go from Talos %s to %s: Talos says that %s; take another version of %s"
          .format([self.metadata.name, oldSelf.value().spec.talosVersion, self.spec.talosVersion,
            upgradeProblem(oldSelf.value().spec.talosVersion, self.spec.talosVersion), release(self.spec.talosVersion)])
        : "%s can't go from Talos %s to %s in one step: releases are taken one at a time; the next is v%d.%d, so set spec.talosVersion to its newest version first, and to %s in a later change"
          .format([self.metadata.name, oldSelf.value().spec.talosVersion, self.spec.talosVersion, was.major(), was.minor() + 1,
            self.spec.talosVersion])))

  # A lower version is accepted so that a revert stops an upgrade.
  - name: kubernetes-upgrade
    scope: cluster
    severity: warning
    field: spec.kubernetesVersion
    expr: "!semver(self.spec.kubernetesVersion).isLessThan(semver(oldSelf.?spec.kubernetesVersion.orValue(self.spec.kubernetesVersion)))"
    message: >-
      "%s lowers Kubernetes from %s to %s: upgraded components keep their version"
      .format([self.metadata.name, oldSelf.value().spec.kubernetesVersion, self.spec.kubernetesVersion])

  # The version skew policy of Kubernetes allows one minor version at a time.
  - name: kubernetes-upgrade
    scope: cluster
    field: spec.kubernetesVersion
    when: oldSelf.hasValue() && semver(oldSelf.value().spec.kubernetesVersion).isLessThan(semver(self.spec.kubernetesVersion))
    expr: >-
      cel.bind(was, semver(oldSelf.value().spec.kubernetesVersion), cel.bind(is, semver(self.spec.kubernetesVersion),
        was.major() == is.major() && is.minor() - was.minor() <= 1))
    message: >-
      cel.bind(was, semver(oldSelf.value().spec.kubernetesVersion),
        "%s can't go from Kubernetes %s to %s in one step: releases are taken one at a time; the next is v%d.%d, so set spec.kubernetesVersion to its newest version first, and to %s in a later change"
        .format([self.metadata.name, oldSelf.value().spec.kubernetesVersion, self.spec.kubernetesVersion, was.major(), was.minor() + 1,
          self.spec.kubernetesVersion]))

  # A machine stays what it was made: its config and its disk hold the role.
  - name: role-immutable
    scope: machine
    field: spec.role
    expr: oldSelf.?spec.role.orValue(self.spec.role) == self.spec.role
    message: >-
      "%s can't become a %s: it is a %s and a machine's role never changes; remove the machine from the cluster, then add it anew"
      .format([self.metadata.name, self.spec.role, oldSelf.value().spec.role])

  # The same under another name: a machine is known by its UUID.
  - name: role-immutable
    scope: machine
    field: spec.role
    when: "!oldSelf.hasValue()"
    expr: >-
      fleet.oldMachinesWithUUID(self.spec.uuid).all(m,
        m.spec.role == self.spec.role || m.spec.clusterRef.name != self.spec.clusterRef.name)
    message: >-
      cel.bind(was, fleet.oldMachinesWithUUID(self.spec.uuid).filter(m, m.spec.clusterRef.name == self.spec.clusterRef.name)[0],
        "%s can't be a %s: the machine with its uuid is %s, a %s, and a machine's role never changes; remove it from the cluster first, then add it anew in a later change"
        .format([self.metadata.name, self.spec.role, was.metadata.name, was.spec.role]))

  # A UUID says which machine is meant. Another machine is another object.
  - name: uuid-immutable
    scope: machine
    field: spec.uuid
    expr: oldSelf.?spec.uuid.orValue('').lowerAscii() in ['', self.spec.uuid.lowerAscii()]
    message: >-
      "%s can't change its uuid from %s to %s: that is another machine; add it under a name of its own and remove %s"
      .format([self.metadata.name, oldSelf.value().spec.uuid, self.spec.uuid == '' ? 'none' : self.spec.uuid, self.metadata.name])

  # A machine belongs to one cluster. Its disk holds that cluster's secrets, and maybe its etcd.
  - name: cluster-ref-immutable
    scope: machine
    field: spec.clusterRef.name
    when: "!oldSelf.hasValue()"
    expr: fleet.oldMachinesWithUUID(self.spec.uuid).all(m, m.spec.clusterRef.name == self.spec.clusterRef.name)
    message: >-
      "%s can't move to cluster %s: the machine with uuid %s belongs to %s; remove it there first, and add it to %s in a later change"
      .format([self.metadata.name, self.spec.clusterRef.name, self.spec.uuid,
        fleet.oldMachinesWithUUID(self.spec.uuid)[0].spec.clusterRef.name, self.spec.clusterRef.name])

  # The same, said to the cluster that would lose the machine.
  - name: cluster-ref-immutable
    scope: removedMachine
    expr: fleet.machinesWithUUID(self.spec.uuid).all(m, m.spec.clusterRef.name == self.spec.clusterRef.name)
    message: >-
      "%s can't move from cluster %s to %s; remove it from %s first, and add it elsewhere in a later change"
      .format([self.metadata.name, self.spec.clusterRef.name, fleet.machinesWithUUID(self.spec.uuid)[0].spec.clusterRef.name,
        self.spec.clusterRef.name])

  # A cluster goes only when an earlier change said that it may.
  - name: cluster-removal
    scope: removedCluster
    expr: self.metadata.annotations[?'ichor.maesh.dev/allow-delete'].orValue('') == self.metadata.name
    message: >-
      "%s can't be removed: a TalosCluster may go only when the annotation ichor.maesh.dev/allow-delete: %s stood on it before; add it in a change of its own, then remove the cluster in the next"
      .format([self.metadata.name, self.metadata.name])

  # Names are unique per kind and cluster.
  - name: unique-name
    scope: cluster
    field: metadata.name
    expr: fleet.rivals('name', self).size() == 0
    message: >-
      "there is another TalosCluster %s in %s; give one of them another name"
      .format([self.metadata.name, file(fleet.rivals('name', self)[0])])
  - name: unique-name
    scope: machine
    field: metadata.name
    expr: fleet.rivals('name', self).size() == 0
    message: >-
      "there is another TalosMachine %s of cluster %s in %s; give one of them another name"
      .format([self.metadata.name, self.spec.clusterRef.name, file(fleet.rivals('name', self)[0])])
  - name: unique-name
    scope: backup
    field: metadata.name
    expr: fleet.rivals('name', self).size() == 0
    message: >-
      "there is another TalosEtcdBackup %s of cluster %s in %s; give one of them another name"
      .format([self.metadata.name, self.spec.clusterRef.name, file(fleet.rivals('name', self)[0])])
  - name: unique-name
    scope: operation
    field: metadata.name
    expr: fleet.rivals('name', self).size() == 0
    message: >-
      "there is another TalosOperation %s of cluster %s in %s; give one of them another name"
      .format([self.metadata.name, self.spec.clusterRef.name, file(fleet.rivals('name', self)[0])])
  - name: unique-name
    scope: policy
    field: metadata.name
    expr: fleet.rivals('name', self).size() == 0
    message: >-
      "there is another Policy %s in %s; give one of them another name"
      .format([self.metadata.name, file(fleet.rivals('name', self)[0])])

  # Two objects never speak of the same address. Ports count (50000 unless given), the case of names doesn't.
  - name: unique-endpoint
    scope: machine
    field: spec.endpoint
    expr: fleet.rivals('endpoint', self).size() == 0
    message: >-
      cel.bind(other, fleet.rivals('endpoint', self)[0],
        "%s can't have the endpoint %s: %s of cluster %s has it (%s); give each machine its own"
        .format([self.metadata.name, self.spec.endpoint, other.metadata.name, other.spec.clusterRef.name, file(other)]))
  - name: unique-endpoint
    scope: cluster
    field: spec.endpoint
    expr: fleet.rivals('endpoint', self).size() == 0
    message: >-
      cel.bind(other, fleet.rivals('endpoint', self)[0],
        "%s can't have the endpoint %s: %s has it (%s); give each cluster its own"
        .format([self.metadata.name, self.spec.endpoint, other.metadata.name, file(other)]))

  # Two objects never speak of the same machine.
  - name: unique-uuid
    scope: machine
    field: spec.uuid
    expr: fleet.rivals('uuid', self).size() == 0
    message: >-
      cel.bind(other, fleet.rivals('uuid', self)[0],
        "%s can't have the uuid %s: %s of cluster %s has it (%s); look again at what the machine itself says"
        .format([self.metadata.name, self.spec.uuid, other.metadata.name, other.spec.clusterRef.name, file(other)]))

  # Within a cluster a hostname is the name of a Kubernetes node and of an etcd member.
  - name: unique-hostname
    scope: machine
    field: spec.hostname
    expr: fleet.rivals('hostname', self).size() == 0
    message: >-
      cel.bind(other, fleet.rivals('hostname', self)[0],
        "%s can't have the hostname %s: %s has it (%s); give each machine of a cluster its own"
        .format([self.metadata.name, self.spec.hostname, other.metadata.name, file(other)]))

  # Two backups never share a prefix: each would list, restore and prune what the other wrote.
  - name: unique-prefix
    scope: backup
    field: spec.destination.s3.prefix
    expr: fleet.rivals('prefix', self).size() == 0
    message: >-
      cel.bind(other, fleet.rivals('prefix', self)[0],
        "%s can't use the prefix \"%s\" in bucket %s: %s of cluster %s uses it (%s); give each backup its own"
        .format([self.metadata.name, self.spec.destination.s3.prefix, self.spec.destination.s3.bucket, other.metadata.name,
          other.spec.clusterRef.name, file(other)]))

  # Two clusters with one ID have one secrets bundle: each trusts the other's credentials, and opens the other's backups.
  - name: unique-cluster-id
    scope: cluster
    field: spec.id
    severity: warning
    expr: fleet.rivals('id', self).size() == 0
    message: >-
      cel.bind(other, fleet.rivals('id', self)[0],
        "%s has the id of %s (%s), so both have the same secrets bundle; generate one for each cluster"
        .format([self.metadata.name, other.metadata.name, file(other)]))

  # The networks of pods and services are one address space. What isn't given is Talos's own.
  - name: networks
    scope: cluster
    field: spec.network
    expr: overlapping(self.spec.network.podSubnets + self.spec.network.serviceSubnets).size() == 0
    message: >-
      cel.bind(pair, overlapping(self.spec.network.podSubnets + self.spec.network.serviceSubnets),
        "%s has networks that overlap, %s and %s; pods take %s and services %s (Talos's own where spec.network gives none); give them networks apart"
        .format([self.metadata.name, pair[0], pair[1], self.spec.network.podSubnets.join(', '), self.spec.network.serviceSubnets.join(', ')]))

  # Kubernetes takes one network of each family (IPv4, IPv6), for pods and for services.
  - name: networks
    scope: cluster
    field: spec.network.podSubnets
    expr: >-
      [4, 6].all(family, self.spec.network.podSubnets.filter(n, cidr(n).ip().family() == family).size() <= 1)
    message: >-
      "%s has more than one pod network of one family (%s); Kubernetes takes one IPv4 and one IPv6 network, so leave the others out"
      .format([self.metadata.name, self.spec.network.podSubnets.join(', ')])
  - name: networks
    scope: cluster
    field: spec.network.serviceSubnets
    expr: >-
      [4, 6].all(family, self.spec.network.serviceSubnets.filter(n, cidr(n).ip().family() == family).size() <= 1)
    message: >-
      "%s has more than one service network of one family (%s); Kubernetes takes one IPv4 and one IPv6 network, so leave the others out"
      .format([self.metadata.name, self.spec.network.serviceSubnets.join(', ')])

  # An address out of the cluster's own networks is taken for a pod's or a service's, and never leaves the node.
  - name: address-in-network
    scope: machine
    field: spec.endpoint
    severity: warning
    expr: networkOf(host(self.spec.endpoint), cluster.spec.network.podSubnets + cluster.spec.network.serviceSubnets) == ''
    message: >-
      "%s has the address %s, which lies in %s, a network of the pods or services of %s; give the machine another address, or the cluster other networks (spec.network in %s)"
      .format([self.metadata.name, host(self.spec.endpoint),
        networkOf(host(self.spec.endpoint), cluster.spec.network.podSubnets + cluster.spec.network.serviceSubnets),
        cluster.metadata.name, file(cluster)])
  - name: address-in-network
    scope: cluster
    field: spec.endpoint
    severity: warning
    expr: networkOf(host(self.spec.endpoint), self.spec.network.podSubnets + self.spec.network.serviceSubnets) == ''
    message: >-
      "%s has the endpoint %s, which lies in %s, a network of its own pods or services; give it another endpoint, or other networks (spec.network)"
      .format([self.metadata.name, self.spec.endpoint,
        networkOf(host(self.spec.endpoint), self.spec.network.podSubnets + self.spec.network.serviceSubnets)])

  # Reboots that wait for a window need one, ...
  - name: windows
    scope: cluster
    field: spec.rollout.reboots
    expr: self.spec.rollout.reboots != 'window' || self.spec.rollout.windows.size() > 0
    message: >-
      "%s lets reboots wait for a window (spec.rollout.reboots) and has none, so they would wait for ever; give spec.rollout.windows, or set reboots to automatic or manual"
      .format([self.metadata.name])

  # ... and a window is one only if it closes.
  - name: windows
    scope: cluster
    field: spec.rollout.windows
    expr: self.spec.rollout.windows.all(w, !alwaysOpen(w.schedule, w.duration))
    message: >-
      cel.bind(w, self.spec.rollout.windows.filter(w, alwaysOpen(w.schedule, w.duration))[0],
        "%s has a window that never closes: it opens at \"%s\" and stays open for %s, until it opens again; shorten its duration, or set spec.rollout.reboots to automatic"
        .format([self.metadata.name, w.schedule, string(w.duration)]))

  # Windows that nothing waits for read as if they bound something.
  - name: windows-unused
    scope: cluster
    field: spec.rollout.windows
    severity: warning
    expr: self.spec.rollout.windows.size() == 0 || self.spec.rollout.reboots == 'window'
    message: >-
      "%s has windows, and spec.rollout.reboots is %s, so they bound nothing; set reboots: window, or leave the windows out"
      .format([self.metadata.name, self.spec.rollout.reboots])

  # A backup that is lost with the cluster is none.
  - name: backup-inside-cluster
    scope: backup
    field: spec.destination.s3.endpoint
    severity: warning
    expr: fleet.inside(self.spec.destination.s3.endpoint, self.spec.clusterRef.name) == ''
    message: >-
      "%s keeps its snapshots at %s, which is %s: what is lost with a cluster can't restore it; keep them outside of the clusters"
      .format([self.metadata.name, self.spec.destination.s3.endpoint,
        fleet.inside(self.spec.destination.s3.endpoint, self.spec.clusterRef.name)])

  # The annotation permits the removal of the object that it names, and it stands on that object.
  - name: allow-delete-of-another
    scope: cluster
    field: metadata.annotations
    severity: warning
    expr: self.metadata.annotations[?'ichor.maesh.dev/allow-delete'].orValue(self.metadata.name) == self.metadata.name
    message: >-
      "%s has the annotation ichor.maesh.dev/allow-delete: %s, which permits nothing, since that isn't its name; write %s, or leave it out"
      .format([self.metadata.name, self.metadata.annotations['ichor.maesh.dev/allow-delete'], self.metadata.name])
  - name: allow-delete-of-another
    scope: machine
    field: metadata.annotations
    severity: warning
    expr: self.metadata.annotations[?'ichor.maesh.dev/allow-delete'].orValue(self.metadata.name) == self.metadata.name
    message: >-
      "%s has the annotation ichor.maesh.dev/allow-delete: %s, which permits nothing, since that isn't its name; write %s, or leave it out"
      .format([self.metadata.name, self.metadata.annotations['ichor.maesh.dev/allow-delete'], self.metadata.name])

  # What an object refers to is there.
  - name: cluster-exists
    scope: machine
    field: spec.clusterRef.name
    expr: fleet.hasCluster(self.spec.clusterRef.name)
    message: >-
      "%s belongs to cluster %s, and there is no TalosCluster of that name; mend spec.clusterRef.name or add the cluster"
      .format([self.metadata.name, self.spec.clusterRef.name])
  - name: cluster-exists
    scope: backup
    field: spec.clusterRef.name
    expr: fleet.hasCluster(self.spec.clusterRef.name)
    message: >-
      "%s belongs to cluster %s, and there is no TalosCluster of that name; mend spec.clusterRef.name or add the cluster"
      .format([self.metadata.name, self.spec.clusterRef.name])
  - name: cluster-exists
    scope: operation
    field: spec.clusterRef.name
    when: "!oldSelf.hasValue()"
    expr: fleet.hasCluster(self.spec.clusterRef.name)
    message: >-
      "%s is meant for cluster %s, and there is no TalosCluster of that name; mend spec.clusterRef.name"
      .format([self.metadata.name, self.spec.clusterRef.name])

  # An operation names a machine of its cluster, or a backup. Only a new one is asked: what it named may go after it was done.
  # A remove may name a machine that only history knows.
  - name: target-exists
    scope: operation
    field: spec
    when: "!oldSelf.hasValue() && fleet.hasCluster(self.spec.clusterRef.name)"
    expr: >-
      cel.bind(named, self.spec.kind == 'node' ? self.spec.node.machineRef
          : self.spec.kind == 'adopt' ? self.spec.adopt.machineRef : self.spec.bootstrap.machineRef,
        !(self.spec.kind in ['node', 'adopt', 'bootstrap']) || (self.spec.kind == 'node' && self.spec.node.action == 'remove')
        || fleet.machinesWithUUID(named.uuid).exists(m,
          m.metadata.name == named.name && m.spec.clusterRef.name == self.spec.clusterRef.name))
    message: >-
      "%s names a machine that cluster %s doesn't have under that name and uuid; look both up in its TalosMachine"
      .format([self.metadata.name, self.spec.clusterRef.name])
  - name: target-exists
    scope: operation
    field: spec
    when: "!oldSelf.hasValue() && self.spec.kind in ['etcd-backup', 'etcd-restore']"
    expr: >-
      cel.bind(named, self.spec.kind == 'etcd-backup' ? self.spec.etcdBackup.backupRef.name : self.spec.etcdRestore.backupRef.name,
        backups.exists(b, b.metadata.name == named))
    message: >-
      "%s names a TalosEtcdBackup that cluster %s doesn't have; mend its backupRef.name"
      .format([self.metadata.name, self.spec.clusterRef.name])

  - name: target-exists
    scope: operation
    field: spec.node.machineRef
    when: "!oldSelf.hasValue() && self.spec.kind == 'node' && self.spec.node.action == 'remove'"
    expr: >-
      cel.bind(named, self.spec.node.machineRef,
        fleet.targets(self).size() > 0
        || oldMachines.exists(m, m.metadata.name == named.name && m.spec.uuid.lowerAscii() == named.uuid.lowerAscii())
        || (fleet.machinesWithUUID(named.uuid).size() == 0 && !machines.exists(m, m.metadata.name == named.name)))
    message: >-
      "%s names %s with the uuid %s, and the two don't belong together; look both up in its TalosMachine"
      .format([self.metadata.name, self.spec.node.machineRef.name, self.spec.node.machineRef.uuid])

  # The file of an operation bears its name, so that a name can't be used twice.
  - name: operation-file
    scope: operation
    field: metadata.name
    expr: file(self) == self.metadata.name + '.yaml' || file(self).endsWith('/' + self.metadata.name + '.yaml')
    message: >-
      "%s stands in %s; an operation's file has its name, so call the file %s.yaml"
      .format([self.metadata.name, file(self), self.metadata.name])

  # What was signed and merged stays as it is, byte by byte. It may be deleted.
  - name: operation-immutable
    scope: operation
    field: metadata.name
    when: oldSelf.hasValue()
    expr: digest(oldSelf.value()) == digest(self)
    message: >-
      "%s was changed after it was merged, and an operation never changes; put it back, or delete it and write another one under another name"
      .format([self.metadata.name])

  # The same, where the change made it an operation on another cluster.
  - name: operation-immutable
    scope: operation
    field: spec.clusterRef.name
    when: "!oldSelf.hasValue()"
    expr: fleet.oldOperationsIn(file(self)).size() == 0
    message: >-
      cel.bind(was, fleet.oldOperationsIn(file(self))[0],
        "%s stands in the file of the operation %s on cluster %s, which was merged before, and an operation never changes; put that back, or delete it and write this one under another name"
        .format([self.metadata.name, was.metadata.name, was.spec.clusterRef.name]))

  # A cluster's name can be given to another cluster; its ID can't.
  - name: operation-cluster-id
    scope: operation
    field: spec.clusterRef.id
    when: "!oldSelf.hasValue()"
    expr: self.spec.clusterRef.id == cluster.spec.id
    message: >-
      "%s is meant for cluster %s with the id %s, and its id is %s; look it up in %s"
      .format([self.metadata.name, cluster.metadata.name, self.spec.clusterRef.id, cluster.spec.id, file(cluster)])

  # Only a machine that is approved is acted on, but for its removal.
  - name: target-approved
    scope: operation
    field: spec
    when: "!oldSelf.hasValue() && !(self.spec.kind == 'node' && self.spec.node.action == 'remove')"
    expr: fleet.targets(self).all(m, m.spec.approved)
    message: >-
      "%s can't act on %s: it is not approved, and a machine that isn't is never touched; approve it first"
      .format([self.metadata.name, names(fleet.targets(self))])

  # What is paused is not acted on: a machine, ...
  - name: target-paused
    scope: operation
    field: spec
    when: "!oldSelf.hasValue()"
    expr: "fleet.targets(self).all(m, !('ichor.maesh.dev/paused' in m.metadata.annotations))"
    message: >-
      "%s can't act on %s: it is paused (%s); take the annotation ichor.maesh.dev/paused away first"
      .format([self.metadata.name, names(fleet.targets(self)), fleet.targets(self)[0].metadata.annotations['ichor.maesh.dev/paused']])

  # ... or a cluster. A backup only reads.
  - name: target-paused
    scope: operation
    field: spec
    when: "!oldSelf.hasValue() && self.spec.kind in ['node', 'adopt', 'adopt-cluster', 'bootstrap', 'etcd-restore']"
    expr: "!('ichor.maesh.dev/paused' in cluster.metadata.annotations)"
    message: >-
      "%s can't act on %s: the cluster is paused (%s); take the annotation ichor.maesh.dev/paused away first"
      .format([self.metadata.name, cluster.metadata.name, cluster.metadata.annotations['ichor.maesh.dev/paused']])

  # etcd runs on control planes only.
  - name: etcd-on-control-planes
    scope: operation
    field: spec
    when: >-
      !oldSelf.hasValue() && (self.spec.kind == 'bootstrap'
      || self.spec.kind == 'node' && self.spec.node.action in ['etcd-defrag', 'etcd-forfeit-leadership'])
    expr: fleet.targets(self).all(m, m.spec.role == 'controlplane')
    message: >-
      "%s can't act on %s: it is a worker, and etcd runs on control planes only; name one of those"
      .format([self.metadata.name, names(fleet.targets(self))])

  # Only a new operation is checked: a finished one may stay in Git through later version changes.
  - name: upgrade-image
    scope: operation
    field: spec.node.image
    when: "!oldSelf.hasValue() && self.spec.node.action == 'upgrade'"
    expr: fleet.targets(self).all(m, installer(cluster, m) == self.spec.node.image)
    message: >-
      "%s names the image %s, but Git declares %s for %s; change Git first, or sign a new operation"
      .format([self.metadata.name, self.spec.node.image, installer(cluster, fleet.targets(self)[0]), self.spec.node.machineRef.name])

  # The pods of a machine that is drained need somewhere to go.
  - name: last-schedulable
    scope: operation
    field: spec.node.machineRef.name
    when: >-
      !oldSelf.hasValue() && self.spec.kind == 'node' && self.spec.node.action in ['reboot', 'shutdown'] && !self.spec.node.skipDrain
      && !cluster.spec.controlPlane.schedulable && fleet.targets(self).exists(m, m.spec.role == 'worker' && m.spec.approved)
    expr: staying(approved(machines, 'worker'), operations).size() > 1
    message: >-
      "%s can't %s %s: no other approved worker of %s could take its pods, and its control planes take none; approve another worker first, or set spec.controlPlane.schedulable: true in %s"
      .format([self.metadata.name, self.spec.node.action == 'reboot' ? 'reboot' : 'shut down', self.spec.node.machineRef.name,
        cluster.metadata.name, file(cluster)])

  # A restore acts on the control planes that its signer saw, so they must be those that the cluster has.
  - name: restore-control-planes
    scope: operation
    field: spec.etcdRestore.controlPlanes
    when: "!oldSelf.hasValue() && self.spec.kind == 'etcd-restore'"
    expr: >-
      cel.bind(wanted, staying(approved(machines, 'controlplane'), operations),
        wanted.size() == self.spec.etcdRestore.controlPlanes.size() + self.spec.etcdRestore.without.size()
        && wanted.all(m, m.spec.uuid in [self.spec.etcdRestore.controlPlanes[?m.metadata.name].orValue(''),
          self.spec.etcdRestore.without[?m.metadata.name].orValue('')]))
    message: >-
      "%s doesn't name exactly the control planes of %s, each with its uuid; they are %s, and one that is off for good belongs in spec.etcdRestore.without"
      .format([self.metadata.name, cluster.metadata.name, names(staying(approved(machines, 'controlplane'), operations))])

  # A restore wipes control planes, and with them the volumes that lie on their disks.
  - name: restore-local-data
    scope: operation
    field: spec.etcdRestore
    severity: warning
    when: "!oldSelf.hasValue() && self.spec.kind == 'etcd-restore' && cluster.spec.controlPlane.schedulable"
    expr: self.spec.etcdRestore.localDataLoss == 'accepted'
    message: >-
      "%s wipes control planes of %s, where workloads may run: volumes on their disks would be lost, and without localDataLoss: accepted the restore refuses to begin"
      .format([self.metadata.name, cluster.metadata.name])

  # A resume or cancel names an operation with the digest of its file.
  - name: operation-digest
    scope: operation
    field: spec
    when: "!oldSelf.hasValue() && self.spec.kind in ['resume', 'cancel']"
    expr: >-
      cel.bind(named, self.spec.kind == 'resume' ? self.spec.resume.operation : self.spec.cancel.operation,
        cel.bind(hash, self.spec.kind == 'resume' ? self.spec.resume.digest : self.spec.cancel.digest,
          operations.all(o, o.metadata.name != named || digest(o) == hash)))
    message: >-
      cel.bind(named, self.spec.kind == 'resume' ? self.spec.resume.operation : self.spec.cancel.operation,
        "%s gives a digest that isn't that of %s, which is %s"
        .format([self.metadata.name, named, digest(operations.filter(o, o.metadata.name == named)[0])]))

  # Every file: names a file of the repository that can be read.
  - name: file-exists
    scope: file
    expr: self.problem == ''
    message: >-
      "%s refers to %s: %s".format([self.name, self.file, self.problem])
