package ops

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/converge"
	"ichor.maesh.dev/reconcile/engine/core"
)

const stepBootstrap = "bootstrap"

// refuseSignedBootstrap applies every bootstrap guard except those about an earlier cluster, which
// the signature overrides. A running etcd or existing etcd data always blocks it.
func refuseSignedBootstrap(s Situation) (refuse, wait diag.Message) {
	m, refuse := s.target(s.Spec.Bootstrap.MachineRef)
	if refuse != diag.None {
		return refuse, diag.None
	}
	name := m.Metadata.Name
	switch record := s.Next.Bootstrap; {
	case s.Spec.Bootstrap.Confirm != s.In.Cluster.Name():
		return diag.Newf("a bootstrap must set confirm: %s (the cluster's name)", s.In.Cluster.Name()), diag.None
	case core.Bootstrapped(s.Next) && s.sent(core.ActBootstrap) > 0: // One signature starts one etcd.
		return diag.Newf("etcd was already bootstrapped at %s on %s; a second bootstrap would create a second cluster", record.Done.Format(time.RFC3339), record.Machine), diag.None
	case core.AwaitsEtcd(s.Next) && record.Machine != name:
		return diag.Newf("a bootstrap of %s was started at %s, so no other machine can be bootstrapped", record.Machine, record.At.Format(time.RFC3339)), diag.None
	case s.Etcd.Known:
		return diag.Newf("etcd is already running on %s with %s", s.Etcd.Source, plural.Count(len(s.Etcd.Members), "member")), diag.None
	case !slices.Contains(s.Wanted, name):
		return diag.Newf("%s is not a desired control plane in Git", name), diag.None
	}
	why := converge.CannotBootstrap(s.In, s.Next, s.Wanted, s.Verdicts)
	if converge.BootstrapMayClear(s.Decision) {
		return s.waitWithDeadline(why)
	}
	return why, diag.None
}

func nextSignedBootstrap(s Situation) move {
	name := s.Spec.Bootstrap.MachineRef.Name
	if done := bootstrapDone(s); done != diag.None {
		return move{Step: stepBootstrap, Done: done}
	}
	if core.AwaitsEtcd(s.Next) && s.sent(core.ActBootstrap) > 0 {
		if pause, wait := converge.AwaitSignedBootstrap(s.Decision, s.Since()); pause != diag.None || wait != diag.None {
			return move{Step: stepBootstrap, Pause: pause, Wait: wait}
		}
	}
	why := cmp.Or(refuseSignedBootstrap(s))
	if why != diag.None {
		if s.Op.Step == stepBootstrap && s.Since() >= s.In.Timing.Patience {
			return move{Step: stepBootstrap, Pause: why}
		}
		return move{Step: stepBootstrap, Wait: why}
	}
	seen, _ := s.In.Observed(name)
	return move{Step: stepBootstrap, act: converge.BootstrapAction(name, seen, fmt.Sprintf("operation %s permits a bootstrap even if the cluster ran before", s.Op.Name))}
}

// bootstrapDone returns the result once the operation's etcd runs, even if it has paused meanwhile.
func bootstrapDone(s Situation) diag.Message {
	name := s.Spec.Bootstrap.MachineRef.Name
	if !core.Bootstrapped(s.Next) || s.Next.Bootstrap.Machine != name || s.sent(core.ActBootstrap) == 0 {
		return diag.None
	}
	return diag.Newf("etcd was bootstrapped on %s", name)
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
