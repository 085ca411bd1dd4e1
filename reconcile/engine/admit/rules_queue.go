package admit

import (
	"slices"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// These rules keep a machine out of the rollout's queue, or in its place there.

func checkConfigSafe(d *steps.Decision, r Request) Verdict {
	if unsafe := d.In.Seen[r.Machine].Config.Unsafe; unsafe != "" {
		return stopf("%s", unsafe)
	}
	return Verdict{}
}

func checkConfigOwn(d *steps.Decision, r Request) Verdict {
	if !r.Foreign {
		return Verdict{}
	}
	view := d.In.Seen[r.Machine].Config
	return stopf("%s has a staged or tried config that Ichor did not send (active %s, next boot %s)", r.Machine, core.Short(view.Active), core.Short(view.Persistent)).
		With(
			remedy.Do("apply or revert it"),
			remedy.Run("ichor node reboot %s", r.Machine).As("boot the stored config").When("to let Ichor replace it"),
		)
}

// checkAlarm admits only changes that may repair etcd while it has an alarm. Kubernetes then accepts
// no writes, so a change cannot be verified and a machine cannot be drained.
func checkAlarm(d *steps.Decision, r Request) Verdict {
	if HeldByAlarm(d, r.Machine) {
		return waitf("%s, so only changes to etcd's settings roll out", d.Etcd.DescribeAlarms())
	}
	return Verdict{}
}

// HeldByAlarm reports whether a machine's change must wait until etcd accepts writes.
func HeldByAlarm(d *steps.Decision, name string) bool {
	if !d.Etcd.ReadOnly() || d.Next.FlightOf(name).Rollback != nil {
		return false
	}
	seen, _ := d.In.Observed(name)
	switch {
	case core.ChangesEtcd(seen), restartedEtcd(d.Next.FlightOf(name).Rollout):
		return false
	case !slices.Contains(d.Wanted, name):
		return true
	case core.AwaitsKeyBoot(d.Next.Machines[name]) && EtcdChangePending(d):
		return false // The other control planes get no config until this one has passed its second boot.
	}
	return d.Etcd.Joined[name]
}

// restartedEtcd reports whether a rollout, which may be nil, has given its machine new etcd settings
// without a reboot. The machine then no longer differs from Git, but still needs the confirmation.
func restartedEtcd(r *clusterstate.RolloutState) bool {
	return r != nil && r.RestartsEtcd && r.Stopped == diag.None
}

// EtcdChangePending reports whether a control plane has yet to get the etcd settings in Git.
func EtcdChangePending(d *steps.Decision) bool {
	return slices.ContainsFunc(d.Wanted, func(name string) bool {
		seen, _ := d.In.Observed(name)
		return core.ChangesEtcd(seen)
	})
}

// checkTurn keeps a machine from overtaking the first one, which has to wait. Overtaking is normally
// allowed: a dead control plane does not hold up the workers.
func checkTurn(d *steps.Decision, r Request) Verdict {
	first := r.Turn.First
	if first == "" || first == r.Machine || core.RollingBack(d.Next) {
		return Verdict{}
	}
	if core.Unavailable(d.In, d.In.Cluster.Machine(r.Machine), true) && !r.Turn.Cordoned {
		return Verdict{}
	}
	briefWait := slices.ContainsFunc(d.Wanted, func(name string) bool {
		seen, _ := d.In.Observed(name)
		record := d.Next.Machines[name].Unhealthy
		return record != nil && core.RunsReady(seen) && d.In.Elapsed(record.Since) < d.In.Timing.ComeBack
	})
	if briefWait || r.Turn.Last {
		return waitf("%s goes first", first)
	}
	return Verdict{}
}
