package upgrade

import (
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/handover"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
)

// awaitSignedHandover returns the zero Result unless a signed upgrade would replace the last working
// controller manager.
func awaitSignedHandover(d *steps.Decision, name string, spec *schema.NodeOperation) steps.Result {
	if spec.SkipGates {
		return steps.Result{}
	}
	if installChangesManager(d, d.In.Cluster.Machine(name), true) {
		if peer := handover.StagedPeer(d, name); peer != "" {
			return steps.Result{Verdict: core.Verdict{Reason: handover.ReasonUnproved, Message: handover.WaitForPeer(d, name, peer)}}
		}
		changesConfig := func(machine string) bool { return d.In.Seen[machine].Config.ChangesManager }
		if r := awaitSignedChange(d, name, changesConfig); !r.None() {
			return r
		}
	}
	changesTalos := func(machine string) bool {
		seen, _ := d.In.Observed(machine)
		return NeedsInstall(seen, d.Next.Machines[machine].Upgrade) || core.TalosAhead(seen)
	}
	if !changesTalos(name) {
		return steps.Result{}
	}
	return awaitSignedChange(d, name, changesTalos)
}

// awaitSignedChange is awaitHandover for a signed upgrade.
func awaitSignedChange(d *steps.Decision, name string, pending func(other string) bool) steps.Result {
	switch p := handover.AwaitSigned(d, name, pending); {
	case p.Stuck != diag.None:
		return steps.Result{Verdict: core.Verdict{Reason: handover.ReasonUnproved, Message: p.Stuck}}
	case p.Act != nil:
		return sending(diag.None, p.Act)
	case p.Wait != diag.None:
		return working("waiting: %s", p.Wait)
	}
	return steps.Result{}
}
