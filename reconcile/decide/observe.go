package decide

import (
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/converge"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/intake"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// observe is the rest of a decision in observe mode. It adopts no machine, so whatever another tool
// changes meanwhile still needs a signed adoption when the mode ends.
func observe(d *steps.Decision) {
	if op := activity.Exclusive(d.Next); op != nil {
		d.Cluster = core.Verdictf("Paused", "operation %s cannot continue in observe mode", op.Name).
			With(remedy.Edit("remove spec.mode to let it finish"))
		return
	}
	if d.Next.Origin == "" && converge.SettleOrigin(d) {
		switch d.Next.Origin {
		case clusterstate.OriginNew:
			// Another tool may create the cluster before the mode ends, so it is not recorded as new.
			d.Next.Origin = ""
		case clusterstate.OriginLost:
			// This may be a run's only pass. The next run would take new operations for older than the state.
			intake.Admit(d)
		}
	}
	d.Cluster = core.Verdict{}
	ops.PauseChanges(d)
	ops.Run(d)
	converge.Withdraw(d)
}

// ContainerVerdict refuses to take control of containers. They cannot be installed, upgraded or wiped, and
// they have their host's boot ID, so nothing would show that a reboot has happened.
func ContainerVerdict(in *core.Input) core.Verdict {
	for _, m := range in.Cluster.Machines {
		seen, _ := in.Observed(m.Metadata.Name)
		if seen.InContainer && m.Spec.Approved {
			return core.Verdictf("InContainer", "%s runs in a container, which Ichor can only observe and back up", m.Metadata.Name).
				With(remedy.Edit("set spec.mode to observe in %s", steps.FileOr(in.Cluster.Object)))
		}
	}
	return core.Verdict{}
}
