package ops

import (
	"fmt"
	"slices"
	"time"

	"ichor.maesh.dev/internal/diag"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/reconcile/internal/converge"
	"ichor.maesh.dev/reconcile/internal/core"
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
	case record != nil && !record.Done.IsZero():
		return diag.Newf("etcd was already bootstrapped at %s on %s; a second bootstrap would create a second cluster", record.Done.Format(time.RFC3339), record.Machine), diag.None
	case record != nil && record.Machine != name:
		return diag.Newf("a bootstrap of %s was started at %s, so no other machine can be bootstrapped", record.Machine, record.At.Format(time.RFC3339)), diag.None
	case s.Etcd.Known:
		return diag.Newf("etcd is already running on %s with %s", s.Etcd.Source, plural.Count(len(s.Etcd.Members), "member")), diag.None
	case !slices.Contains(s.Wanted, name):
		return diag.Newf("%s is not a desired control plane in Git", name), diag.None
	}
	return converge.CannotBootstrap(s.In, s.Next, s.Wanted, s.Verdicts), diag.None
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
	if refuse, _ := refuseSignedBootstrap(s); refuse != diag.None {
		if s.Op.Step == stepBootstrap && s.Since() >= s.In.Timing.Patience {
			return move{Step: stepBootstrap, Pause: refuse}
		}
		return move{Step: stepBootstrap, Wait: refuse}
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
	d.step("an empty etcd is bootstrapped on %s, even if the cluster ran before; a cluster is bootstrapped only once", name)
	d.step("the other control planes join it")
	d.warn("any previous etcd data of %s is not restored; to keep it, use 'ichor restore --recover-cluster' instead", d.cluster.Name())
	d.warn("if another etcd of %s is still running, this creates a second cluster", d.cluster.Name())
	if d.state != nil && d.state.Bootstrap != nil && (core.Bootstrapped(d.state) || d.state.Bootstrap.Machine != name) {
		record := d.state.Bootstrap
		when := "started"
		if !record.Done.IsZero() {
			when = "completed"
		}
		d.block("the bootstrap of %s already %s on %s at %s; a second bootstrap would create a second cluster", d.cluster.Name(), when, record.Machine,
			record.At.UTC().Format(time.RFC3339))
	}
}
