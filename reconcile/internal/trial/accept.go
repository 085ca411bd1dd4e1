package trial

import (
	"slices"

	"ichor.maesh.dev/internal/diag"
	"ichor.maesh.dev/internal/remedy"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/statefile"
)

// spec.rollout.workloads.accept ends a trial. The findings of the next trial name a later commit, so the setting works once.

// AcceptsHold reports whether the settings accept a hold of the record. t may be nil.
func AcceptsHold(in *core.Input, t *statefile.Trial) bool {
	if t == nil {
		return false
	}
	spec := in.Cluster.Object.Spec.Rollout.Workloads
	return slices.ContainsFunc(t.Findings, func(f statefile.Finding) bool {
		return spec.Accepts(f.Commit) || spec.Accepts(commitHeldBy(t, f))
	})
}

// changeUnderWay reports whether a machine has yet to finish its change. Without its baseline, nothing would check it.
func changeUnderWay(d *steps.Decision, t *statefile.Trial) bool {
	return slices.ContainsFunc(inPhase(t, statefile.MachineChanging), func(name string) bool { return steps.BeingChanged(d.Next, name) })
}

// acceptLosses ends the trial, and records its findings for the outcome.
func acceptLosses(d *steps.Decision, t *statefile.Trial) {
	for name := range t.Machines {
		findings := findingsOf(t, name)
		if len(findings) > 0 {
			message := diag.Newf("accepted after commit %.12s: %s", commitHeldBy(t, findings[0]), Describe(findings))
			core.RaiseCondition(d.In, d.Next.Machines[name], core.WorkloadLossAccepted, message)
		}
	}
	d.Next.Trial = nil
}

// forgetAcceptedLosses keeps a later outcome from repeating the losses that a successful commit has named.
func forgetAcceptedLosses(d *steps.Decision) {
	if d.In.Previous() == nil || !d.In.State.Ready.Status {
		return
	}
	for _, memory := range d.Next.Machines {
		core.DropCondition(memory, core.WorkloadLossAccepted)
	}
}

func acceptRemedy(t *statefile.Trial, findings []statefile.Finding) remedy.Remedy {
	return remedy.Edit(`set spec.rollout.workloads.accept to "%.12s"`, commitHeldBy(t, findings[0])).When("to continue anyway")
}
