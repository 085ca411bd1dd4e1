package converge

import (
	"slices"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/statefile"
)

// While etcd has an alarm, Kubernetes accepts no writes, so a change cannot be verified and a
// machine cannot be drained. Only changes that may repair etcd roll out, and the others must not
// stand in their way.

// heldByAlarm reports whether a machine's change must wait until etcd accepts writes.
func heldByAlarm(d *steps.Decision, name string) bool {
	if !d.Etcd.ReadOnly() || rollsBack(d.Next, name) {
		return false
	}
	seen, _ := d.In.Observed(name)
	switch {
	case core.ChangesEtcd(seen):
		return false
	case !slices.Contains(d.Wanted, name):
		return true
	case core.AwaitsKeyBoot(d.Next.Machines[name]) && etcdChangePending(d):
		return false // The other control planes get no config until this one has passed its second boot.
	}
	return d.Etcd.Joined[name]
}

// etcdChangePending reports whether a control plane has yet to get the etcd settings in Git.
func etcdChangePending(d *steps.Decision) bool {
	return slices.ContainsFunc(d.Wanted, func(name string) bool {
		seen, _ := d.In.Observed(name)
		return core.ChangesEtcd(seen)
	})
}

func waitsForAlarm(d *steps.Decision, name string) core.Verdict {
	return core.Verdictf("ChangePending", "the config of %s differs from Git; waiting: %s, so only changes to cluster.etcd roll out", name, d.Etcd.DescribeAlarms())
}

// yieldsToAlarm reports whether the rollout of a held change ends, to start again after the alarm. A tried
// config reverts by itself. A reboot is awaited, and a stop is kept unless it would hold the repair.
func yieldsToAlarm(d *steps.Decision, r *statefile.RolloutState) bool {
	if !heldByAlarm(d, r.Machine) {
		return false
	}
	if phaseOf(r).stopped() {
		return etcdChangePending(d)
	}
	return phaseOf(r) != returning
}
