package admit

import (
	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

// checkJoiners keeps a working voter from getting etcd settings with which a new control plane may have failed.
func checkJoiners(d *steps.Decision, r Request) Verdict {
	if !d.In.Seen[r.Machine].Config.ChangesEtcdProcess || !d.Etcd.Joined[r.Machine] {
		return Verdict{}
	}
	anyway := rebootingOperation(r)
	for _, joiner := range d.LateJoiners() {
		if failsWithNewEtcd(d, joiner) {
			return waitf("etcd fails on %s, which already has the new settings for etcd", joiner).
				With(core.Logs(joiner, "etcd"), remedy.Correct, anyway.When("if they are not the cause"))
		}
		if hidesEtcd(d, joiner) {
			return waitf("%s is down or starting, and may have failed with the new settings for etcd", joiner).
				With(remedy.Do("start %s, or remove it", joiner), anyway.When("to continue anyway"))
		}
	}
	return Verdict{}
}

func failsWithNewEtcd(d *steps.Decision, joiner string) bool {
	seen, _ := d.In.Observed(joiner)
	// A crashing etcd counts as running for a moment after each restart.
	started := seen.Etcd.CrashLooping() || seen.Etcd.Service == "Running"
	return started && seen.Etcd.ServiceHealthy != fact.Yes && !seen.Config.ChangesEtcdProcess
}

// hidesEtcd reports whether a machine that Ichor has installed has not been up long enough to show a failure of its etcd.
func hidesEtcd(d *steps.Decision, joiner string) bool {
	seen, _ := d.In.Observed(joiner)
	installed := !d.Next.Machines[joiner].ConfigSentAt.IsZero() && seen.Mode != talos.ModeMaintenance
	return installed && !core.FailingFor(d.In, d.Next, joiner, 2*d.In.Timing.Patience)
}

// rebootingOperation returns the operation that brings a step's change to its machine.
func rebootingOperation(r Request) remedy.Remedy {
	if partOf(r.Step) == clusterstate.PartTalos {
		return core.Upgrade(r.Machine)
	}
	return core.Reboot(r.Machine)
}
