package opplan

import (
	"time"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/readout"
)

func describeAdopt(d *description) {
	ref := d.spec.Adopt.MachineRef
	name := ref.Name
	d.target(ref)
	d.step("Ichor takes over %s and applies the config in Git, staging changes that need a reboot", name)
	d.warn("settings that are not in Git are removed; 'ichor plan --live' shows the changes")
	d.warn("if another Ichor instance manages %s, stop it first", name)
	if d.state != nil && d.state.Machines[name] != nil && readout.Find(d.state.Machines[name], core.ConditionKubeletTooNew) != nil {
		d.step("each kubelet that is newer than an API server gets the version in Git")
	} else if d.state == nil || d.state.Machines[name] == nil || readout.Find(d.state.Machines[name], core.ConditionUpgradePending) != nil {
		d.warn("if %s is behind the versions in Git, this starts its Talos upgrade and the cluster's Kubernetes upgrade", name)
	} else if d.state.Machines[name].Managed && d.lastSeen(name) != "ManagedElsewhere" {
		d.block("%s is already managed by this Ichor instance", name)
	}
}

func describeAdoptCluster(d *description) {
	switch signed := *d.spec.AdoptCluster; {
	case signed != schema.AdoptionOf(d.cluster.Machines):
		d.refuse(ops.MachinesChanged)
	case signed.Machines == 0:
		d.block("%s has no approved machines", d.cluster.Name())
	}
	d.step("Ichor takes over every approved machine of %s and rolls out the configs in Git, with reboots where Talos needs them", d.cluster.Name())
	d.warn("settings that are not in Git are removed; 'ichor plan --live' shows the changes")
	d.warn("machines that are behind the versions in Git are upgraded")
	d.warn("if another Ichor instance manages the cluster, stop it first")
}

func describeBootstrap(d *description) {
	ref := d.spec.Bootstrap.MachineRef
	name := ref.Name
	d.target(ref)
	d.step("it starts when every desired control plane is configured, booted and has no etcd data")
	d.step("an empty etcd is bootstrapped on %s, even if the cluster ran before", name)
	d.step("the other control planes join it")
	d.warn("any previous etcd data of %s is not restored; to keep it, use 'ichor restore --recover-cluster' instead", d.cluster.Name())
	d.warn("if another etcd of %s is still running, this creates a second cluster", d.cluster.Name())
	switch {
	case d.state == nil:
	case core.Bootstrapped(d.state):
		d.rebuilds()
	case core.AwaitsEtcd(d.state) && d.state.Bootstrap.Machine != name:
		record := d.state.Bootstrap
		d.block("the bootstrap of %s already started on %s at %s; a second bootstrap would create a second cluster", d.cluster.Name(), record.Machine,
			record.At.UTC().Format(time.RFC3339))
	}
}

// rebuilds describes the bootstrap of a cluster that has had an etcd.
func (d *description) rebuilds() {
	members := xslices.Filter(d.approvedControlPlanes(), func(name string) bool {
		memory := d.state.Machines[name]
		return memory != nil && memory.MemberID != "" && memory.Unhealthy == nil
	})
	if len(members) > 0 {
		d.refuse(diag.Newf("etcd still runs on %s; a second bootstrap would create a second cluster", plural.List(members, 7)).
			With(remedy.Do("wipe every control plane first").When("to start again with an empty cluster")))
		return
	}
	if len(d.cluster.Backups) > 0 {
		d.warn("the snapshots of the previous cluster stay restorable; the newest is kept for at least 7 days, and retention applies to the others")
	}
	d.warn("workers that were not wiped keep running the previous cluster's pods, and join the new cluster only after a reboot")
}
