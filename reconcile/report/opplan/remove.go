package opplan

import (
	"slices"
	"strings"

	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/reconcile/engine/reclaim"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
)

func describeRemove(d *description, m *schema.TalosMachine, node schema.NodeOperation) {
	name := node.MachineRef.Name
	controlPlane := d.knownAsControlPlane(name, m)
	if node.Gone {
		d.step("it starts only if %s is unreachable", name)
	} else {
		d.step("it starts when %s is reachable, so that it can be wiped; use --gone if it is permanently down", name)
	}
	neverJoined := node.Gone && d.state != nil && ops.BeforeBootstrap(d.state)
	if controlPlane && !neverJoined {
		d.removalQuorum(name, node.Gone)
	}
	if !node.Gone {
		d.removalLosses(node)
		d.userData(name)
		d.gates(name)
		d.drains(name)
	}
	if controlPlane && !neverJoined {
		d.step("its etcd member ID is verified, and the member is removed through another control plane")
	}
	switch {
	case node.Gone:
		d.step("%s is not wiped, because it is declared gone", name)
		d.warn("%s still holds this cluster's secrets and data; if it runs again, wipe it with '%s'", name, reclaim.Command(d.cluster.Name(), name))
	case node.Then == "reboot":
		d.step("Talos wipes %s on %s and reboots it; this step ends when %s is in maintenance mode", ops.WipedBy(node), name, name)
	default:
		d.step("Talos wipes %s on %s and powers it off; it counts as off after 15 minutes without a response", ops.WipedBy(node), name)
		d.warn("the wipe cannot be verified on a machine that is off; use --then reboot to verify it")
	}
	if !neverJoined {
		d.step("the Kubernetes Node of %s is deleted", name)
	}
	if successor := d.successorOf(name); successor != "" {
		d.warn("%s has the same hostname; an etcd member or Node that it has taken over is kept", successor)
	}
	if controlPlane && node.Gone {
		d.warn("add a replacement after the removal: it cannot join while etcd lists a dead member")
	}
	if m != nil && node.Gone {
		d.warn("%s stays Removed; keep its YAML (%s) until its disk is wiped or destroyed, so that Ichor notices if it runs again", name, m.Source.File)
	} else if m != nil {
		d.warn("%s stays Removed until you delete its YAML (%s) or approve it again", name, m.Source.File)
	} else {
		d.warn("%s is no longer in Git; its record is deleted from the state", name)
	}
	if d.state != nil && d.state.Machines[name] == nil && m == nil {
		d.refuse(diag.Newf("machine %s is not in Git or in the state", name).With(core.SeeStatus))
	}
}

// removalQuorum describes etcd after the removal.
func (d *description) removalQuorum(name string, gone bool) {
	members := d.controlPlanes()
	if !slices.Contains(members, name) {
		return
	}
	left, count := len(members)-1, d.cluster.Object.Spec.ControlPlane.Count
	joining := slices.DeleteFunc(d.approvedControlPlanes(), func(other string) bool { return slices.Contains(members, other) })
	if voters := min(count, left+len(joining)); !gone && left < voters {
		d.step("it waits until the replacement (%s) votes in etcd", strings.Join(joining, ", "))
		left = voters
	} else if !gone && left >= count && d.state == nil {
		d.step("it waits until etcd has %s besides %s", plural.Count(count, "voting member"), name)
	}
	switch {
	case left == 0:
		d.refuse(diag.Newf("%s is the last control plane", name).
			With(remedy.Edit("add another one first, or restore the cluster elsewhere")))
	case gone && left == 1:
		d.warn("if %s votes in etcd, the other member has no quorum and the removal pauses; bring it back, or restore without it", name)
	case gone:
		d.step("etcd must have its quorum of %[2]d among the other %[1]s",
			plural.Count(left, "member"), len(members)/2+1)
	default:
		d.step("all etcd members must be healthy; afterwards etcd has %s, and quorum is %d", plural.Count(left, "member"), left/2+1)
	}
	if left == 2 && !gone {
		d.warn("with two members, etcd tolerates no failure: losing either one stops the Kubernetes API, and may require a restore")
	}
}

const nextClusterMounts = "the next cluster that declares the same volume mounts it, unless its keys are locked to STATE"

// removalLosses names what the wipe erases and keeps.
func (d *description) removalLosses(node schema.NodeOperation) {
	name := node.MachineRef.Name
	if node.EraseSystemDisk {
		d.warn("the whole system disk of %s is lost: Talos, its config, local and hostPath data, and the user volumes on that disk", name)
		d.warn("%s cannot boot afterwards without an ISO, PXE or a new disk image", name)
		d.warn("other disks are not wiped, and %s", nextClusterMounts)
		return
	}
	d.warn("STATE and EPHEMERAL on %s are lost: its config, pods, images, and local and hostPath data outside user volumes", name)
	d.warn("user volume partitions and data disks are not wiped, and %s", nextClusterMounts)
}

// userData warns that a cloud platform may configure a wiped machine again.
func (d *description) userData(name string) {
	machine := schema.MachineSpec{}
	if m := d.cluster.Machine(name); m != nil {
		machine = m.Spec
	}
	installer, _ := imagename.Parse(d.cluster.Object.Spec.Target(machine).Image)
	if imagename.IsCloud(installer.Platform) {
		d.warn("if the user data of %s holds a machine config, Talos loads it again after the wipe; delete it first, or destroy the VM instead", name)
	}
}

// successorOf returns another machine in Git that was last seen with this one's hostname, or "".
func (d *description) successorOf(name string) string {
	if d.state == nil || d.state.Machines[name] == nil {
		return ""
	}
	hostname := d.state.Machines[name].Hostname
	for _, m := range d.cluster.Machines {
		other := d.state.Machines[m.Metadata.Name]
		if m.Metadata.Name == name || other == nil {
			continue
		}
		if hostname != "" && other.Hostname == hostname {
			return m.Metadata.Name
		}
	}
	return ""
}

// knownAsControlPlane reports whether Git or the state gives a machine that role. m may be nil.
func (d *description) knownAsControlPlane(name string, m *schema.TalosMachine) bool {
	if m != nil && core.IsControlPlane(m) {
		return true
	}
	if d.state == nil || d.state.Machines[name] == nil {
		return false
	}
	return d.state.Machines[name].Role == string(schema.RoleControlPlane)
}
