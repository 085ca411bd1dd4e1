package trial

import (
	"fmt"
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// spec.rollout.workloads.accept ends a trial. The findings of the next trial name a later commit, so the setting works once.

// AcceptsHold reports whether the settings accept every commit that the record holds. t may be nil.
func AcceptsHold(in *core.Input, t *clusterstate.Trial) bool {
	if t == nil {
		return false
	}
	held := xslices.Filter(t.Findings, func(f clusterstate.Finding) bool { return f.Phase != clusterstate.FindingNoticed })
	return len(held) > 0 && acceptsAll(in, t, held)
}

// acceptsAll reports whether the settings cover the findings. A commit stands for those that were sent
// before it, but never for a later one.
func acceptsAll(in *core.Input, t *clusterstate.Trial, findings []clusterstate.Finding) bool {
	spec := in.Cluster.Object.Spec.Rollout.Workloads
	accepted := slices.IndexFunc(t.Sent, func(sent clusterstate.SentCommit) bool { return !sent.Unsurveyed && spec.Accepts(sent.Commit) })
	for _, f := range findings {
		commit := commitHeldBy(t, f)
		if !spec.Accepts(commit) && turnOf(t, commit) >= accepted {
			return false
		}
	}
	return true
}

// turnOf returns a commit's place in the order of sending, or -1 if that is not known.
func turnOf(t *clusterstate.Trial, commit string) int {
	return slices.IndexFunc(t.Sent, func(sent clusterstate.SentCommit) bool { return !sent.Unsurveyed && sent.Commit == commit })
}

// allLossesKnown reports whether the latest change has had the time to show its own losses, which nobody has accepted.
func allLossesKnown(d *steps.Decision, t *clusterstate.Trial) bool {
	if t.Phase == clusterstate.TrialWorking || !Compared(d) || t.Unread != nil {
		return false
	}
	if !acceptsAll(d.In, t, t.Findings) && !waitedForFlaps(d, t) {
		return false // A pod has only just failed after a later commit.
	}
	return Age(d, t.Since) >= min(settlingTime(d), settings(d).Limit())
}

// acceptLosses ends the trial, and records its findings for the outcome.
func acceptLosses(d *steps.Decision, t *clusterstate.Trial) {
	for name := range t.Machines {
		findings := findingsOf(t, name)
		if len(findings) > 0 {
			commit := fmt.Sprintf("%.12s", commitHeldBy(t, findings[0]))
			message := diag.Newf("accepted after commit %s: %s", commit, Describe(findings))
			core.RaiseConditionAbout(d.In, d.Next.Machines[name], core.WorkloadLossAccepted, commit, message)
		}
	}
	d.Next.Trial = nil
	d.Plan.Busy = true // The next machine can start.
}

// forgetAcceptedLosses keeps a later outcome from repeating the losses that a successful commit has named.
func forgetAcceptedLosses(d *steps.Decision) {
	if d.In.Previous() == nil || !core.WasReady(d.In.State) {
		return
	}
	for _, memory := range d.Next.Machines {
		memory.Conditions.Drop(core.WorkloadLossAccepted)
	}
}

// acceptRemedy names the newest commit whose hold the status shows, so that one value ends all of them.
func acceptRemedy(d *steps.Decision, findings []clusterstate.Finding) remedy.Remedy {
	t := d.Next.Trial
	shown := xslices.Filter(t.Findings, func(f clusterstate.Finding) bool { return isReported(f) || warrantsWarning(d, f) })
	newest := commitHeldBy(t, findings[0])
	for _, commit := range commitsOf(t, shown) {
		if turnOf(t, commit) > turnOf(t, newest) {
			newest = commit
		}
	}
	return steps.AcceptHold(newest)
}
