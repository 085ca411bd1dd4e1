package ops

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/converge"
	"ichor.maesh.dev/reconcile/engine/core"
)

const stepBootstrap = "bootstrap"

// refuseSignedBootstrap applies every bootstrap guard except those about an earlier cluster, which
// the signature overrides. A running etcd or existing etcd data always blocks it.
func refuseSignedBootstrap(s Situation) (refuse, wait diag.Message) {
	m, refuse := s.Target(s.Spec.Bootstrap.MachineRef)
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
