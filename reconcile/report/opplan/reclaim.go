package opplan

import (
	"cmp"
	"slices"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/reclaim"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
)

func describeReclaim(d *description) {
	name, r := d.spec.Node.MachineRef.Name, cmp.Or(d.spec.Node.Reclaim, &schema.Reclaim{})
	switch r.Mode {
	case schema.ReclaimRemoved:
		if d.state != nil && !d.removed(name) {
			d.refuse(diag.Newf("%s has not been removed", name).
				With(remedy.Run("ichor node remove %s --then reboot", name).When("to wipe it")))
		}
		d.step("Talos wipes STATE and EPHEMERAL on %s and reboots it, without a drain or an etcd call; this step ends when %s is in maintenance mode", name, name)
		d.step("the Kubernetes Node of %s is deleted", name)
		d.warn("pods that were scheduled on %s since it came back stop with it", name)
		d.userData(name)
		return
	case schema.ReclaimRunning:
		d.target(d.spec.Node.MachineRef)
		d.step("it starts if each disk is unchanged and unused, and the Node of %s has no Ceph OSDs", name)
	default:
		d.step("it starts if %s is still in maintenance mode with this fingerprint, and each disk is unchanged and unused", name)
		d.warn("compare the fingerprint %s with the console of %s", r.Fingerprint, name)
		d.warnOfOwnData(name, *r)
		if slices.ContainsFunc(r.Disks, func(pin schema.ReclaimDisk) bool { return !pin.Whole }) {
			d.warn("the earlier Talos system stays installed, and a first config starts it")
		}
	}
	d.step("Talos wipes the devices once; the operation completes when %s no longer shows the listed data", name)
	d.warn("the wipe erases signatures and partition tables; it is not a secure erase")
}

// warnOfOwnData says what a reclaim costs if the machine has lost only its config.
func (d *description) warnOfOwnData(name string, r schema.Reclaim) {
	if d.state == nil || !core.OwnsData(d.state, name) || !reclaim.ErasesSystemData(r) {
		return
	}
	keep := "to keep the data, run '" + steps.Approve(name).Bind(remedy.Cluster, d.spec.ClusterRef.Name).Steps[0].Line() + "' instead"
	if d.state.Machines[name].MemberID == "" {
		d.warn("this cluster configured %s, so the data includes its local volumes; %s", name, keep)
		return
	}
	for other, record := range d.state.Machines {
		if other != name && record.MemberID != "" && record.Unhealthy == nil {
			d.warn("%s is an etcd member, and cannot join again until it is removed; %s", name, keep)
			return
		}
	}
	d.warn("this DESTROYS THE ONLY ETCD that is known to have the current data, without saving a copy; %s", keep)
}
