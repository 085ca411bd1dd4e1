# The built-in rules, in the form of the kind Policy. docs/fields.md#policy describes the variables and functions that they use.
#
# expr must be true, when selects the objects, field is where a finding points, and severity defaults to error. A rule that
# uses oldSelf, oldMachines or the like is skipped without a base, and one that uses cluster is skipped if the cluster is
# missing. The removed* scopes cover the objects that the change deletes, and the file scope covers each referenced file.
#
# The first sentence of a rule's first comment is its short description in SARIF. docs/rules.md is generated from the comments.
apiVersion: ichor.maesh.dev/v1alpha1
kind: Policy
metadata: {name: built-in}
spec:
  rules:
  # At most count + 1 control planes may be approved; the extra one allows a replacement.
  # Only a newly approved control plane is rejected. Machines named by a remove operation do not count.
  # It is a warning without a base, or if the remove's signature was not checked. The agent holds the extra machines instead of
  # refusing the commit.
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
        "%s cannot be approved: %s would be approved (%s), but count is %d, which allows at most %d; raise spec.controlPlane.count in %s or remove one first"
        .format([self.metadata.name, counted(all.size(), 'control plane'), names(all), cluster.spec.controlPlane.count,
          cluster.spec.controlPlane.count + 1, file(cluster)]))

  # A machine that is added again must be approved after its remove operation was created. The operation stays in Git
  # when it finishes, so the machine would otherwise still count as being removed.
  - name: approval-is-later
    scope: machine
    field: spec.approvalDecision.at
    when: >-
      self.spec.approved && removing(oldOperations, self)
      && !(oldSelf.?spec.approved.orValue(false) && removing(oldOperations, oldSelf.value()))
    expr: "!removing(operations, self)"
    message: >-
      cel.bind(removal, operations.filter(o, removing([o], self))[0],
        "%s cannot be approved: the operation %s (%s) marks it as being removed; set spec.approvalDecision.at to a time after %s, when that operation was created, or delete the operation's files"
        .format([self.metadata.name, removal.metadata.name, file(removal), string(removal.spec.createdAt)]))

  # A remove operation must be created after the machine's approval. An older one refers to a previous installation,
  # so it would remove nothing and bypass the rules for removals.
  - name: removal-is-later
    scope: operation
    field: spec.createdAt
    when: >-
      self.spec.kind == 'node' && self.spec.node.action == 'remove' && oldSelf.?spec != optional.of(self.spec)
    expr: fleet.targets(self).all(m, !m.spec.approved || removing([self], m))
    message: >-
      cel.bind(m, fleet.targets(self)[0],
        "%s cannot remove %s: it was created at %s, before %s was approved at %s (spec.approvalDecision.at in %s), so it refers to a previous installation; recreate it with a later spec.createdAt, or correct the approval time"
        .format([self.metadata.name, m.metadata.name, string(self.spec.createdAt), m.metadata.name, string(m.spec.approvalDecision.at), file(m)]))

  # Control planes can be made unschedulable only while a worker is approved. Only the change is checked, so a new
  # cluster may start with unschedulable control planes.
  - name: schedulable-needs-worker
    scope: cluster
    field: spec.controlPlane.schedulable
    when: oldSelf.?spec.controlPlane.schedulable.orValue(false) && !self.spec.controlPlane.schedulable
    expr: staying(approved(machines, 'worker'), operations).size() > 0
    message: >-
      "%s cannot set spec.controlPlane.schedulable to false: it has no approved worker, so nothing could run its workloads; approve a worker first"
      .format([self.metadata.name])

  # A cluster with unschedulable control planes must keep an approved worker. This entry checks edits.
  - name: last-worker
    scope: machine
    field: spec.approved
    when: >-
      !cluster.spec.controlPlane.schedulable
      && oldSelf.?spec.approved.orValue(false) && oldSelf.?spec.role.orValue('') == 'worker' && !removing(oldOperations, oldSelf.value())
      && !(self.spec.approved && self.spec.role == 'worker')
    expr: staying(approved(machines, 'worker'), operations).size() > 0
    message: >-
      "%s cannot stop being an approved worker: %s would have no approved worker, and its control planes are unschedulable; approve another worker first, or set spec.controlPlane.schedulable: true in %s"
      .format([self.metadata.name, cluster.metadata.name, file(cluster)])

  # This entry checks deleting the machine or moving it to another cluster, unless its cluster is deleted too.
  - name: last-worker
    scope: removedMachine
    when: >-
      !cluster.spec.controlPlane.schedulable && self.spec.approved && self.spec.role == 'worker'
      && !removing(oldOperations, self) && !removing(operations, self)
    expr: staying(approved(machines, 'worker'), operations).size() > 0
    message: >-
      "%s cannot be deleted: %s would have no approved worker, and its control planes are unschedulable; approve another worker first, or set spec.controlPlane.schedulable: true in %s"
      .format([self.metadata.name, cluster.metadata.name, file(cluster)])

  # This entry checks remove operations. A worker that is gone runs no workloads.
  - name: last-worker
    scope: operation
    field: spec.node.machineRef.name
    when: >-
      self.spec.kind == 'node' && self.spec.node.action == 'remove' && !self.spec.node.gone && !cluster.spec.controlPlane.schedulable
      && oldSelf.?spec != optional.of(self.spec)
      && staying(approved(oldMachines, 'worker'), oldOperations).exists(m, removing([self], m))
    expr: staying(approved(machines, 'worker'), operations).size() > 0
    message: >-
      "%s cannot remove %s: %s would have no approved worker, and its control planes are unschedulable; approve another worker first, or set spec.controlPlane.schedulable: true in %s"
      .format([self.metadata.name, self.spec.node.machineRef.name, cluster.metadata.name, file(cluster)])

  # A cluster that has count approved control planes must not drop below count. To allow it, first lower count, or annotate
  # the machine with ichor.maesh.dev/allow-delete and its own name, in a separate change. This entry checks edits.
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
      "%s cannot stop being an approved control plane: that leaves %s and count is %d; approve a replacement first, or lower spec.controlPlane.count in %s, or set the annotation ichor.maesh.dev/allow-delete: %s on it in an earlier change"
      .format([self.metadata.name, counted(staying(approved(machines, 'controlplane'), operations).size(), 'approved control plane'),
        cluster.spec.controlPlane.count, file(cluster), self.metadata.name])

  # This entry checks deleting the machine or moving it to another cluster, unless its cluster is deleted too.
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
      "%s cannot be deleted: that leaves %s and count is %d; approve a replacement first, or lower spec.controlPlane.count in %s, or set the annotation ichor.maesh.dev/allow-delete: %s on it in an earlier change"
      .format([self.metadata.name, counted(staying(approved(machines, 'controlplane'), operations).size(), 'approved control plane'),
        cluster.spec.controlPlane.count, file(cluster), self.metadata.name])

  # This entry checks remove operations, which must leave count control planes, or one fewer if the machine has the annotation.
  # It exempts gone: true, because a replacement cannot join until that removal.
  - name: control-plane-count
    scope: operation
    field: spec.node.machineRef.name
    when: >-
      self.spec.kind == 'node' && self.spec.node.action == 'remove' && !self.spec.node.gone
      && oldSelf.?spec != optional.of(self.spec) && staying(approved(machines, 'controlplane'), operations).size() > 0
    expr: >-
      staying(approved(oldMachines, 'controlplane'), oldOperations).all(m, !removing([self], m)
        || staying(approved(machines, 'controlplane'), operations).size() >= neededWithout(cluster, m))
    message: >-
      cel.bind(left, staying(approved(machines, 'controlplane'), operations).size(), cel.bind(name, self.spec.node.machineRef.name,
        "%s cannot remove %s: that leaves %s and count is %d; %sapprove another control plane first, or lower spec.controlPlane.count in %s to shrink the cluster, or set gone: true if the machine is permanently off"
        .format([self.metadata.name, name, counted(left, 'approved control plane'), cluster.spec.controlPlane.count,
          left + 1 < cluster.spec.controlPlane.count ? ''
          : "to reinstall it, first commit the annotation ichor.maesh.dev/allow-delete: %s on it; otherwise ".format([name]),
          file(cluster)])))

  # The last control plane cannot be removed, because no other member could remove it from etcd.
  - name: last-control-plane
    scope: operation
    field: spec.node.machineRef.name
    when: >-
      self.spec.kind == 'node' && self.spec.node.action == 'remove' && oldSelf.?spec != optional.of(self.spec)
      && staying(approved(oldMachines, 'controlplane'), oldOperations).exists(m, removing([self], m))
    expr: staying(approved(machines, 'controlplane'), operations).size() > 0
    message: >-
      "%s cannot remove %s: %s would have no approved control plane; approve another one first"
      .format([self.metadata.name, self.spec.node.machineRef.name, cluster.metadata.name])

  # The Talos version must be one that ichor supports. An annotation allows the next minor version.
  - name: talos-version
    scope: cluster
    field: spec.talosVersion
    expr: >-
      release(self.spec.talosVersion) in talosReleases() || release(self.spec.talosVersion) == untestedRelease()
      && self.metadata.annotations[?'ichor.maesh.dev/allow-untested'].orValue('') == untestedRelease()
    message: >-
      release(self.spec.talosVersion) == untestedRelease()
      ? "%s cannot run Talos %s: this ichor supports %s to %s; use a newer ichor, or accept the risk with the annotation ichor.maesh.dev/allow-untested: %s"
        .format([self.metadata.name, self.spec.talosVersion, 'v1.11', talosReleases()[talosReleases().size() - 1], untestedRelease()])
      : semver(self.spec.talosVersion).isGreaterThan(semver(talosReleases()[talosReleases().size() - 1] + '.0'))
      ? "%s cannot run Talos %s: this ichor supports %s to %s; use a newer ichor, or a %s version"
        .format([self.metadata.name, self.spec.talosVersion, 'v1.11', talosReleases()[talosReleases().size() - 1],
          talosReleases()[talosReleases().size() - 1]])
      : "%s cannot run Talos %s: this ichor supports %s to %s; use one of those"
        .format([self.metadata.name, self.spec.talosVersion, 'v1.11', talosReleases()[talosReleases().size() - 1]])

  # The Talos version must support the Kubernetes version. The range of an untested Talos version is unknown, and not checked.
  - name: kubernetes-version
    scope: cluster
    field: spec.kubernetesVersion
    when: kubernetesReleases(self.spec.talosVersion).size() > 0
    expr: release(self.spec.kubernetesVersion) in kubernetesReleases(self.spec.talosVersion)
    message: >-
      cel.bind(taken, kubernetesReleases(self.spec.talosVersion),
        "%s cannot run Kubernetes %s on Talos %s, which supports %s to %s; set spec.kubernetesVersion to one of those%s"
        .format([self.metadata.name, self.spec.kubernetesVersion, self.spec.talosVersion, taken[0], taken[taken.size() - 1],
          semver(self.spec.kubernetesVersion).isGreaterThan(semver(taken[taken.size() - 1] + '.0'))
          ? ', or upgrade Talos first' : '']))

  # The contract must not be newer than the Talos version. An older Talos may reject or ignore newer fields.
  - name: contract-version
    scope: cluster
    field: spec.contract
    expr: "!semver(self.spec.contract + '.0').isGreaterThan(semver(release(self.spec.talosVersion) + '.0'))"
    message: >-
      "%s cannot use configs generated for Talos %s on the older Talos %s; set spec.contract: %s"
      .format([self.metadata.name, self.spec.contract, self.spec.talosVersion, release(self.spec.talosVersion)])

  # Ichor upgrades only Talos v1.11 and later. Older versions stay valid, so that their clusters keep their backups.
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
    expr: >-
      release(self.spec.talosVersion) in talosReleases() || release(self.spec.talosVersion) == untestedRelease()
      && cluster.metadata.annotations[?'ichor.maesh.dev/allow-untested'].orValue('') == untestedRelease()
    message: >-
      "%s cannot run Talos %s: this ichor supports %s to %s; use one of those, or a newer ichor%s"
      .format([self.metadata.name, self.spec.talosVersion, 'v1.11', talosReleases()[talosReleases().size() - 1],
        release(self.spec.talosVersion) != untestedRelease() ? ''
        : ', or accept the risk with the annotation ichor.maesh.dev/allow-untested: %s in %s'.format([untestedRelease(), file(cluster)])])

  # A cluster and its machines should use a tested Talos version. The warning stays for as long as one does not.
  - name: talos-untested
    scope: cluster
    severity: warning
    field: spec.talosVersion
    when: self.metadata.annotations[?'ichor.maesh.dev/allow-untested'].orValue('') == untestedRelease()
    expr: >-
      release(self.spec.talosVersion) != untestedRelease()
      && machines.all(m, !has(m.spec.talosVersion) || release(m.spec.talosVersion) != untestedRelease())
    message: >-
      "%s uses Talos %s, which this ichor was not tested with; %s"
      .format([self.metadata.name, untestedRelease(), backups.exists(b, !b.spec.suspend)
        ? 'the agent takes a snapshot before it upgrades to it' : 'the agent upgrades to it only once the cluster has an active TalosEtcdBackup'])

  - name: kubernetes-version
    scope: machine
    field: spec.talosVersion
    when: has(self.spec.talosVersion) && kubernetesReleases(self.spec.talosVersion).size() > 0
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

  # The image ghcr.io/siderolabs/installer has no schematics and is not published after Talos v1.13.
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

  # A lower Talos version is accepted so that a revert stops an upgrade. It downgrades no machine.
  - name: talos-upgrade
    scope: cluster
    severity: warning
    field: spec.talosVersion
    expr: "!semver(self.spec.talosVersion).isLessThan(semver(oldSelf.?spec.talosVersion.orValue(self.spec.talosVersion)))"
    message: >-
      "%s lowers Talos from %s to %s: a machine that already runs the newer version keeps it until you run 'ichor node upgrade --allow-downgrade'"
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
      "%s lowers Talos from %s to %s: if it was upgraded, it keeps its version until you run 'ichor node upgrade --allow-downgrade'"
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

  # Talos is upgraded one minor version at a time, along the paths that Talos supports.
  # Undoing a lowered version is allowed, here and for Kubernetes: the agent checks that no node would skip a version, and
  # offline commands look for the previous version in the last 1,000 commits.
  - name: talos-upgrade
    scope: cluster
    field: spec.talosVersion
    when: >-
      oldSelf.hasValue() && semver(oldSelf.value().spec.talosVersion).isLessThan(semver(self.spec.talosVersion))
      && (release(self.spec.talosVersion) in talosReleases()
        || self.metadata.annotations[?'ichor.maesh.dev/allow-untested'].orValue('') == release(self.spec.talosVersion))
    expr: >-
      cel.bind(was, semver(oldSelf.value().spec.talosVersion), cel.bind(is, semver(self.spec.talosVersion),
        was.major() == is.major() && is.minor() - was.minor() <= 1
        && (!(release(self.spec.talosVersion) in talosReleases())
          || upgradeProblem(oldSelf.value().spec.talosVersion, self.spec.talosVersion) == '')))
    message: >-
      cel.bind(was, semver(oldSelf.value().spec.talosVersion), cel.bind(is, semver(self.spec.talosVersion),
        was.major() == is.major() && is.minor() - was.minor() <= 1
        ? "%s cannot go from Talos %s to %s: Talos reports that %s; choose another %s version"
          .format([self.metadata.name, oldSelf.value().spec.talosVersion, self.spec.talosVersion,
            upgradeProblem(oldSelf.value().spec.talosVersion, self.spec.talosVersion), release(self.spec.talosVersion)])
        : "%s cannot go from Talos %s to %s in one step, because upgrades cannot skip a minor version; set spec.talosVersion to the latest v%d.%d first, and to %s in a later change"
          .format([self.metadata.name, oldSelf.value().spec.talosVersion, self.spec.talosVersion, was.major(), was.minor() + 1,
            self.spec.talosVersion])))

  # A lower Kubernetes version is accepted so that a revert stops an upgrade.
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
        "%s cannot go from Kubernetes %s to %s in one step, because upgrades cannot skip a minor version; set spec.kubernetesVersion to the latest v%d.%d first, and to %s in a later change"
        .format([self.metadata.name, oldSelf.value().spec.kubernetesVersion, self.spec.kubernetesVersion, was.major(), was.minor() + 1,
          self.spec.kubernetesVersion]))

  # A machine's role cannot change, because its config and its disk depend on it.
  # It starts again as a new machine if the base has its remove operation. The agent then waits until that has completed.
  - name: role-immutable
    scope: machine
    field: spec.role
    expr: oldSelf.?spec.role.orValue(self.spec.role) == self.spec.role || removing(oldOperations, oldSelf.value())
    message: >-
      "%s cannot become a %s: it is a %s, and the role is immutable; remove the machine from the cluster, delete its file, and add it again in a later change"
      .format([self.metadata.name, self.spec.role, oldSelf.value().spec.role])

  # This also applies to a renamed machine, which is matched by UUID.
  - name: role-immutable
    scope: machine
    field: spec.role
    when: "!oldSelf.hasValue()"
    expr: >-
      fleet.oldMachinesWithUUID(self.spec.uuid).all(m,
        m.spec.role == self.spec.role || m.spec.clusterRef.name != self.spec.clusterRef.name || removing(oldOperations, m))
    message: >-
      cel.bind(was, fleet.oldMachinesWithUUID(self.spec.uuid).filter(m, m.spec.clusterRef.name == self.spec.clusterRef.name)[0],
        "%s cannot be a %s: its uuid belongs to %s, a %s, and the role is immutable; remove it from the cluster first, then add it again in a later change"
        .format([self.metadata.name, self.spec.role, was.metadata.name, was.spec.role]))

  # A machine's UUID cannot change. Different hardware needs its own TalosMachine.
  # The name is free again if the base has its remove operation. The agent then waits until that has completed.
  - name: uuid-immutable
    scope: machine
    field: spec.uuid
    expr: oldSelf.?spec.uuid.orValue('').lowerAscii() in ['', self.spec.uuid.lowerAscii()] || removing(oldOperations, oldSelf.value())
    message: >-
      "%s cannot change its uuid from %s to %s: that is a different machine; give it a new name in the same commit, then remove %s from the cluster; to keep the name, revert this change and remove the old machine first"
      .format([self.metadata.name, oldSelf.value().spec.uuid, self.spec.uuid == '' ? 'none' : self.spec.uuid, self.metadata.name])

  # A machine cannot move to another cluster. Its disk contains the cluster's secrets, and possibly etcd data.
  # It may join another one as a new machine if the base has its remove operation.
  - name: cluster-ref-immutable
    scope: machine
    field: spec.clusterRef.name
    when: "!oldSelf.hasValue()"
    expr: >-
      fleet.oldMachinesWithUUID(self.spec.uuid).all(m,
        m.spec.clusterRef.name == self.spec.clusterRef.name || removing(fleet.oldOperationsOf(m.spec.clusterRef.name), m))
    message: >-
      cel.bind(was, fleet.oldMachinesWithUUID(self.spec.uuid)[0].spec.clusterRef.name, cel.bind(now, self.spec.clusterRef.name,
        fleet.renamedTo(was) == now
        ? "cluster %s cannot be renamed to %s in one change, and its machines need not be removed; in separate changes, add the annotation ichor.maesh.dev/allow-delete: %s, delete the cluster, and add it under the new name with the same secrets bundle; then run 'ichor cluster adopt %s'"
        .format([was, now, was, now])
        : "%s cannot move to cluster %s: the machine with uuid %s belongs to %s; remove it there first; if Git does not have that operation, delete its file in one change, and add it to %s in the next"
        .format([self.metadata.name, now, self.spec.uuid, was, now])))

  # The move is also reported for the cluster that would lose the machine.
  - name: cluster-ref-immutable
    scope: removedMachine
    expr: fleet.machinesWithUUID(self.spec.uuid).all(m, m.spec.clusterRef.name == self.spec.clusterRef.name) || removing(oldOperations, self)
    message: >-
      cel.bind(was, self.spec.clusterRef.name, cel.bind(now, fleet.machinesWithUUID(self.spec.uuid)[0].spec.clusterRef.name,
        fleet.renamedTo(was) == now
        ? "cluster %s cannot be renamed to %s in one change, and its machines need not be removed; in separate changes, add the annotation ichor.maesh.dev/allow-delete: %s, delete the cluster, and add it under the new name with the same secrets bundle; then run 'ichor cluster adopt %s'"
        .format([was, now, was, now])
        : "%s cannot move from cluster %s to %s; remove it from %s first; if Git does not have that operation, delete its file in one change, and add it elsewhere in the next"
        .format([self.metadata.name, was, now, was])))

  # A cluster can be deleted only if an earlier change annotated it with allow-delete.
  - name: cluster-removal
    scope: removedCluster
    expr: self.metadata.annotations[?'ichor.maesh.dev/allow-delete'].orValue('') == self.metadata.name
    message: >-
      "%s cannot be removed without the annotation ichor.maesh.dev/allow-delete: %s; add it in a separate change, then remove the cluster"
      .format([self.metadata.name, self.metadata.name])

  # Names are unique per kind and cluster.
  - name: unique-name
    scope: cluster
    field: metadata.name
    expr: fleet.rivals('name', self).size() == 0
    message: >-
      "there is another TalosCluster %s in %s; rename one of them"
      .format([self.metadata.name, file(fleet.rivals('name', self)[0])])
  - name: unique-name
    scope: machine
    field: metadata.name
    expr: fleet.rivals('name', self).size() == 0
    message: >-
      "there is another TalosMachine %s of cluster %s in %s; rename one of them"
      .format([self.metadata.name, self.spec.clusterRef.name, file(fleet.rivals('name', self)[0])])
  - name: unique-name
    scope: backup
    field: metadata.name
    expr: fleet.rivals('name', self).size() == 0
    message: >-
      "there is another TalosEtcdBackup %s of cluster %s in %s; rename one of them"
      .format([self.metadata.name, self.spec.clusterRef.name, file(fleet.rivals('name', self)[0])])
  - name: unique-name
    scope: operation
    field: metadata.name
    expr: fleet.rivals('name', self).size() == 0
    message: >-
      "there is another TalosOperation %s of cluster %s in %s; rename one of them"
      .format([self.metadata.name, self.spec.clusterRef.name, file(fleet.rivals('name', self)[0])])
  - name: unique-name
    scope: policy
    field: metadata.name
    expr: fleet.rivals('name', self).size() == 0
    message: >-
      "there is another Policy %s in %s; rename one of them"
      .format([self.metadata.name, file(fleet.rivals('name', self)[0])])

  # Endpoints must be unique. The comparison includes the port (default 50000) and ignores case.
  - name: unique-endpoint
    scope: machine
    field: spec.endpoint
    expr: fleet.rivals('endpoint', self).size() == 0
    message: >-
      cel.bind(other, fleet.rivals('endpoint', self)[0],
        "%s cannot use the endpoint %s: %s of cluster %s already uses it (%s); give each machine its own"
        .format([self.metadata.name, self.spec.endpoint, other.metadata.name, other.spec.clusterRef.name, file(other)]))
  - name: unique-endpoint
    scope: cluster
    field: spec.endpoint
    expr: fleet.rivals('endpoint', self).size() == 0
    message: >-
      cel.bind(other, fleet.rivals('endpoint', self)[0],
        "%s cannot use the endpoint %s: %s already uses it (%s); give each cluster its own"
        .format([self.metadata.name, self.spec.endpoint, other.metadata.name, file(other)]))

  # Machine UUIDs must be unique.
  - name: unique-uuid
    scope: machine
    field: spec.uuid
    expr: fleet.rivals('uuid', self).size() == 0
    message: >-
      cel.bind(other, fleet.rivals('uuid', self)[0],
        "%s cannot use the uuid %s: %s of cluster %s already uses it (%s); check the UUID that the machine reports"
        .format([self.metadata.name, self.spec.uuid, other.metadata.name, other.spec.clusterRef.name, file(other)]))

  # Hostnames must be unique in a cluster, because they name Kubernetes nodes and etcd members.
  # Without registerWithFQDN, only the first label counts.
  - name: unique-hostname
    scope: machine
    field: spec.hostname
    expr: fleet.rivals('hostname', self).size() == 0
    message: >-
      cel.bind(other, fleet.rivals('hostname', self)[0],
        "%s cannot use the hostname %s: %s already uses it (%s); give each machine of a cluster its own"
        .format([self.metadata.name, self.spec.hostname, other.metadata.name, file(other)]))

  # Backups must not share a prefix or directory. Each would list, restore and prune the other's snapshots.
  - name: unique-prefix
    scope: backup
    field: spec.destination.s3.prefix
    expr: fleet.rivals('prefix', self).size() == 0
    message: >-
      cel.bind(other, fleet.rivals('prefix', self)[0],
        "%s cannot use the %s: %s of cluster %s already uses it (%s); give each backup its own"
        .format([self.metadata.name, has(self.spec.destination.directory) ? "directory " + self.spec.destination.directory :
          "prefix \"%s\" in bucket %s".format([self.spec.destination.s3.prefix, self.spec.destination.s3.bucket]),
          other.metadata.name, other.spec.clusterRef.name, file(other)]))

  # Clusters must not share an ID, which means sharing a secrets bundle. Each would trust the other's credentials
  # and decrypt the other's backups, and no later commit could separate them.
  - name: unique-cluster-id
    scope: cluster
    field: spec.id
    expr: >-
      fleet.rivals('id', self).all(other,
        [self, other].exists(c, c.metadata.annotations[?'ichor.maesh.dev/allow-change'].orValue('').contains('unique-cluster-id')))
    message: >-
      cel.bind(other, fleet.rivals('id', self)[0],
        "%s has the same id as %s (%s), so they share a secrets bundle; generate one for each cluster; to share it anyway, annotate the cluster with 'ichor.maesh.dev/allow-change: unique-cluster-id'"
        .format([self.metadata.name, other.metadata.name, file(other)]))

  # Pod and service networks must not overlap. Unset networks have Talos's defaults.
  # An existing cluster cannot change its networks, so the annotation ichor.maesh.dev/networks-overlap, with a reason as its value, accepts that.
  - name: networks
    scope: cluster
    field: spec.network
    expr: >-
      overlapping(self.spec.network.podSubnets + self.spec.network.serviceSubnets).size() == 0
      || 'ichor.maesh.dev/networks-overlap' in self.metadata.annotations
    message: >-
      cel.bind(pair, overlapping(self.spec.network.podSubnets + self.spec.network.serviceSubnets),
        "%s has the overlapping networks %s and %s; pods use %s and services use %s (Talos's defaults if not set in spec.network); give them separate networks"
        .format([self.metadata.name, pair[0], pair[1], self.spec.network.podSubnets.join(', '), self.spec.network.serviceSubnets.join(', ')]))

  # Kubernetes accepts one IPv4 and one IPv6 network each for pods and for services.
  - name: networks
    scope: cluster
    field: spec.network.podSubnets
    expr: >-
      [4, 6].all(family, self.spec.network.podSubnets.filter(n, cidr(n).ip().family() == family).size() <= 1)
    message: >-
      "%s has more than one pod network of the same family (%s); Kubernetes accepts one IPv4 and one IPv6 network, so remove the others"
      .format([self.metadata.name, self.spec.network.podSubnets.join(', ')])
  - name: networks
    scope: cluster
    field: spec.network.serviceSubnets
    expr: >-
      [4, 6].all(family, self.spec.network.serviceSubnets.filter(n, cidr(n).ip().family() == family).size() <= 1)
    message: >-
      "%s has more than one service network of the same family (%s); Kubernetes accepts one IPv4 and one IPv6 network, so remove the others"
      .format([self.metadata.name, self.spec.network.serviceSubnets.join(', ')])

  # An endpoint should be outside the pod and service networks. Talos gives an address in those to neither etcd nor the kubelet.
  - name: address-in-network
    scope: machine
    field: spec.endpoint
    severity: warning
    expr: networkOf(host(self.spec.endpoint), cluster.spec.network.podSubnets + cluster.spec.network.serviceSubnets) == ''
    message: >-
      "%s has the address %s, which is in %s, a pod or service network of %s; change the address or, until etcd has started, spec.network in %s"
      .format([self.metadata.name, host(self.spec.endpoint),
        networkOf(host(self.spec.endpoint), cluster.spec.network.podSubnets + cluster.spec.network.serviceSubnets),
        cluster.metadata.name, file(cluster)])
  - name: address-in-network
    scope: cluster
    field: spec.endpoint
    severity: warning
    expr: networkOf(host(self.spec.endpoint), self.spec.network.podSubnets + self.spec.network.serviceSubnets) == ''
    message: >-
      "%s has the endpoint %s, which is in its pod or service network %s; change the endpoint or, until etcd has started, spec.network"
      .format([self.metadata.name, self.spec.endpoint,
        networkOf(host(self.spec.endpoint), self.spec.network.podSubnets + self.spec.network.serviceSubnets)])

  # The reboot policy window needs at least one window.
  - name: windows
    scope: cluster
    field: spec.rollout.reboots
    expr: self.spec.rollout.reboots != 'window' || self.spec.rollout.windows.size() > 0
    message: >-
      "%s sets spec.rollout.reboots to window but has no windows, so reboots would wait forever; add spec.rollout.windows, or set reboots to automatic or manual"
      .format([self.metadata.name])

  # A window must close before it opens again.
  - name: windows
    scope: cluster
    field: spec.rollout.windows
    expr: self.spec.rollout.windows.all(w, !alwaysOpen(w.schedule, w.duration))
    message: >-
      cel.bind(w, self.spec.rollout.windows.filter(w, alwaysOpen(w.schedule, w.duration))[0],
        "%s has a window that never closes: it opens at \"%s\" and stays open for %s, until it opens again; shorten its duration, or set spec.rollout.reboots to automatic"
        .format([self.metadata.name, w.schedule, string(w.duration)]))

  # Parallel workers are limited by maxUnavailableWorkers, whose default is 1.
  - name: parallel-workers
    scope: cluster
    field: spec.rollout.parallelWorkers
    expr: self.spec.rollout.parallelWorkers == '1' || self.spec.rollout.maxUnavailableWorkers != '1'
    message: >-
      "%s sets spec.rollout.parallelWorkers to %s, but maxUnavailableWorkers is 1, so workers would still change one at a time; raise spec.rollout.maxUnavailableWorkers too"
      .format([self.metadata.name, self.spec.rollout.parallelWorkers])

  # The cluster in spec.rollout.after must exist, and must not wait for this one in turn.
  - name: rollout-after
    scope: cluster
    field: spec.rollout.after.cluster
    when: has(self.spec.rollout.after)
    expr: fleet.hasCluster(self.spec.rollout.after.cluster) && !fleet.followsItself(self.metadata.name)
    message: >-
      cel.bind(other, self.spec.rollout.after.cluster,
        "%s would wait forever for %s, %s; name another cluster, or remove spec.rollout.after"
        .format([self.metadata.name, other, other == self.metadata.name ? 'which is the same cluster'
          : fleet.hasCluster(other) ? 'whose spec.rollout.after leads back to ' + self.metadata.name : 'because there is no TalosCluster with that name']))

  # Snapshots should be stored outside the clusters, so that they survive the loss of one.
  - name: backup-inside-cluster
    scope: backup
    field: spec.destination.s3.endpoint
    severity: warning
    expr: fleet.inside(self.spec.destination.s3.endpoint, self.spec.clusterRef.name) == ''
    message: >-
      "%s stores its snapshots at %s, which is %s, so they would be lost with that cluster; store them outside the clusters"
      .format([self.metadata.name, self.spec.destination.s3.endpoint,
        fleet.inside(self.spec.destination.s3.endpoint, self.spec.clusterRef.name)])

  # The value of allow-delete must be the name of the annotated object.
  - name: allow-delete-of-another
    scope: cluster
    field: metadata.annotations
    expr: self.metadata.annotations[?'ichor.maesh.dev/allow-delete'].orValue(self.metadata.name) == self.metadata.name
    message: >-
      "%s has the annotation ichor.maesh.dev/allow-delete: %s, which has no effect because that is not its name; set it to %s, or remove it"
      .format([self.metadata.name, self.metadata.annotations['ichor.maesh.dev/allow-delete'], self.metadata.name])
  - name: allow-delete-of-another
    scope: machine
    field: metadata.annotations
    expr: self.metadata.annotations[?'ichor.maesh.dev/allow-delete'].orValue(self.metadata.name) == self.metadata.name
    message: >-
      "%s has the annotation ichor.maesh.dev/allow-delete: %s, which has no effect because that is not its name; set it to %s, or remove it"
      .format([self.metadata.name, self.metadata.annotations['ichor.maesh.dev/allow-delete'], self.metadata.name])

  # The cluster that an object references must exist.
  - name: cluster-exists
    scope: machine
    field: spec.clusterRef.name
    expr: fleet.hasCluster(self.spec.clusterRef.name)
    message: >-
      "%s belongs to cluster %s, but there is no TalosCluster with that name; fix spec.clusterRef.name or add the cluster"
      .format([self.metadata.name, self.spec.clusterRef.name])
  - name: cluster-exists
    scope: backup
    field: spec.clusterRef.name
    expr: fleet.hasCluster(self.spec.clusterRef.name)
    message: >-
      "%s belongs to cluster %s, but there is no TalosCluster with that name; fix spec.clusterRef.name or add the cluster"
      .format([self.metadata.name, self.spec.clusterRef.name])
  - name: cluster-exists
    scope: operation
    field: spec.clusterRef.name
    when: "!oldSelf.hasValue()"
    expr: fleet.hasCluster(self.spec.clusterRef.name)
    message: >-
      "%s is for cluster %s, but there is no TalosCluster with that name; fix spec.clusterRef.name"
      .format([self.metadata.name, self.spec.clusterRef.name])

  # An operation's machine or backup must exist in its cluster. Only new operations are checked, because the target may
  # be deleted later. A remove may name a machine that is no longer in Git.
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
      "%s names a machine that is not in cluster %s; check the name and uuid against its TalosMachine"
      .format([self.metadata.name, self.spec.clusterRef.name])
  - name: target-exists
    scope: operation
    field: spec
    when: "!oldSelf.hasValue() && self.spec.kind in ['etcd-backup', 'etcd-restore']"
    expr: >-
      cel.bind(named, self.spec.kind == 'etcd-backup' ? self.spec.etcdBackup.backupRef.name : self.spec.etcdRestore.backupRef.name,
        backups.exists(b, b.metadata.name == named))
    message: >-
      "%s names a TalosEtcdBackup that is not in cluster %s; fix its backupRef.name"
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
      "%s names %s with the uuid %s, but they do not match; check both against its TalosMachine"
      .format([self.metadata.name, self.spec.node.machineRef.name, self.spec.node.machineRef.uuid])

  # An operation's file must be named after it, so that a name cannot be used twice.
  - name: operation-file
    scope: operation
    field: metadata.name
    expr: file(self) == self.metadata.name + '.yaml' || file(self).endsWith('/' + self.metadata.name + '.yaml')
    message: >-
      "%s is in %s, but an operation's file must be named after it; rename the file to %s.yaml"
      .format([self.metadata.name, file(self), self.metadata.name])

  # The file of a merged operation must not change. It may be deleted.
  - name: operation-immutable
    scope: operation
    field: metadata.name
    when: oldSelf.hasValue()
    expr: digest(oldSelf.value()) == digest(self)
    message: >-
      "%s was changed after it was merged, but operations are immutable; revert it, or delete it and create one with another name"
      .format([self.metadata.name])

  # This also applies when the change moves the operation to another cluster.
  - name: operation-immutable
    scope: operation
    field: spec.clusterRef.name
    when: "!oldSelf.hasValue()"
    expr: fleet.oldOperationsIn(file(self)).size() == 0
    message: >-
      cel.bind(was, fleet.oldOperationsIn(file(self))[0],
        "%s overwrites the merged operation %s on cluster %s, but operations are immutable; revert the file, or delete it and create this operation with another name"
        .format([self.metadata.name, was.metadata.name, was.spec.clusterRef.name]))

  # An operation must have its cluster's ID, because a cluster's name can be reused.
  - name: operation-cluster-id
    scope: operation
    field: spec.clusterRef.id
    when: "!oldSelf.hasValue()"
    expr: self.spec.clusterRef.id == cluster.spec.id
    message: >-
      "%s is for cluster %s with the id %s, but the cluster's id is %s; see %s"
      .format([self.metadata.name, cluster.metadata.name, self.spec.clusterRef.id, cluster.spec.id, file(cluster)])

  # An operation's machine must be approved, except for a removal or a reclaim.
  - name: target-approved
    scope: operation
    field: spec
    when: "!oldSelf.hasValue() && !(self.spec.kind == 'node' && self.spec.node.action in ['remove', 'reclaim'])"
    expr: fleet.targets(self).all(m, m.spec.approved)
    message: >-
      "%s cannot act on %s: it is not approved; approve it first"
      .format([self.metadata.name, names(fleet.targets(self))])

  # An operation cannot act on a paused machine or cluster.
  - name: target-paused
    scope: operation
    field: spec
    when: "!oldSelf.hasValue()"
    expr: "fleet.targets(self).all(m, !('ichor.maesh.dev/paused' in m.metadata.annotations))"
    message: >-
      "%s cannot act on %s: it is paused (%s); remove the annotation ichor.maesh.dev/paused first"
      .format([self.metadata.name, names(fleet.targets(self)), fleet.targets(self)[0].metadata.annotations['ichor.maesh.dev/paused']])

  # A backup only reads, so it is allowed on a paused cluster.
  - name: target-paused
    scope: operation
    field: spec
    when: "!oldSelf.hasValue() && self.spec.kind in ['node', 'adopt', 'adopt-cluster', 'bootstrap', 'etcd-restore', 'shutdown', 'ca-rotation']"
    expr: "!('ichor.maesh.dev/paused' in cluster.metadata.annotations)"
    message: >-
      "%s cannot act on %s: the cluster is paused (%s); remove the annotation ichor.maesh.dev/paused first"
      .format([self.metadata.name, cluster.metadata.name, cluster.metadata.annotations['ichor.maesh.dev/paused']])

  # An etcd operation must target a control plane.
  - name: etcd-on-control-planes
    scope: operation
    field: spec
    when: >-
      !oldSelf.hasValue() && (self.spec.kind == 'bootstrap'
      || self.spec.kind == 'node' && self.spec.node.action in ['etcd-defrag', 'etcd-forfeit-leadership', 'etcd-disarm', 'etcd-rejoin'])
    expr: fleet.targets(self).all(m, m.spec.role == 'controlplane')
    message: >-
      "%s cannot act on %s: it is a worker, and etcd runs only on control planes; choose a control plane"
      .format([self.metadata.name, names(fleet.targets(self))])

  # An upgrade must name the image that Git declares. Only a new operation is checked: a finished one
  # may stay in Git through later version changes.
  - name: upgrade-image
    scope: operation
    field: spec.node.image
    when: "!oldSelf.hasValue() && self.spec.node.action == 'upgrade'"
    expr: fleet.targets(self).all(m, installer(cluster, m) == self.spec.node.image)
    message: >-
      "%s names the image %s, but Git declares %s for %s; change Git first, or sign a new operation"
      .format([self.metadata.name, self.spec.node.image, installer(cluster, fleet.targets(self)[0]), self.spec.node.machineRef.name])

  # Draining a worker needs another schedulable machine for its pods.
  # The rule does not apply with --skip-drain or spec.rollout.drain.skipLoneWorker.
  - name: last-schedulable
    scope: operation
    field: spec.node.machineRef.name
    when: >-
      !oldSelf.hasValue() && self.spec.kind == 'node' && self.spec.node.action in ['reboot', 'shutdown'] && !self.spec.node.skipDrain
      && !cluster.spec.rollout.drain.skipLoneWorker && !cluster.spec.controlPlane.schedulable && fleet.targets(self).exists(m, m.spec.role == 'worker' && m.spec.approved)
    expr: staying(approved(machines, 'worker'), operations).size() > 1
    message: >-
      "%s cannot %s %s: %s has no other approved worker for its pods, and its control planes are unschedulable; sign it with --skip-drain, approve another worker first, or set spec.controlPlane.schedulable: true in %s"
      .format([self.metadata.name, self.spec.node.action == 'reboot' ? 'reboot' : 'shut down', self.spec.node.machineRef.name,
        cluster.metadata.name, file(cluster)])

  # A restore must list exactly the cluster's control planes.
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
      "%s must list exactly the control planes of %s (%s) with their uuids; list any that are permanently off in spec.etcdRestore.without"
      .format([self.metadata.name, cluster.metadata.name, names(staying(approved(machines, 'controlplane'), operations))])

  # A restore wipes control planes, including their local volumes.
  - name: restore-local-data
    scope: operation
    field: spec.etcdRestore
    severity: warning
    when: "!oldSelf.hasValue() && self.spec.kind == 'etcd-restore' && cluster.spec.controlPlane.schedulable"
    expr: self.spec.etcdRestore.localDataLoss == 'accepted'
    message: >-
      "%s wipes control planes of %s, which may run workloads; their local volumes would be lost, so the restore does not start without localDataLoss: accepted"
      .format([self.metadata.name, cluster.metadata.name])

  # A pause, resume or cancel must have the digest of the target operation's file.
  - name: operation-digest
    scope: operation
    field: spec
    when: "!oldSelf.hasValue() && self.spec.kind in ['pause', 'resume', 'cancel']"
    expr: >-
      cel.bind(named, self.spec.?pause.operation.or(self.spec.?resume.operation).or(self.spec.?cancel.operation).value(),
        cel.bind(hash, self.spec.?pause.digest.or(self.spec.?resume.digest).or(self.spec.?cancel.digest).value(),
          operations.all(o, o.metadata.name != named || digest(o) == hash)))
    message: >-
      cel.bind(named, self.spec.?pause.operation.or(self.spec.?resume.operation).or(self.spec.?cancel.operation).value(),
        "%s has the wrong digest for %s; the correct one is %s"
        .format([self.metadata.name, named, digest(operations.filter(o, o.metadata.name == named)[0])]))

  # Every referenced file must exist in the repository and be readable.
  - name: file-exists
    scope: file
    expr: self.problem == ''
    message: >-
      "%s refers to %s: %s".format([self.name, self.file, self.problem])
