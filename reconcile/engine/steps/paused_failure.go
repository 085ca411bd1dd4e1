package steps

import (
	"cmp"
	"slices"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
)

// A pause stops changes to a machine, and ends no failure on it. A change that has failed there stays
// away from the other machines, until Git reverts it or replaces its image, dismisses the machine or accepts the failure.

// Dismissed reports whether Ichor no longer answers for a machine, for example because it is removed or not
// approved. A paused machine is not dismissed.
func (d *Decision) Dismissed(name string) bool {
	m := d.In.Cluster.Machine(name)
	return m == nil || !d.Excluded(m).None() && !d.PausedItself(name)
}

// PausedItself reports whether a machine is left alone because of its own pause, whatever its cluster's.
func (d *Decision) PausedItself(name string) bool {
	m := d.In.Cluster.Machine(name)
	return m != nil && d.Excluded(m).Reason == "Paused"
}

// Leaves reports whether the work on a machine ends unfinished, so that the others continue. suspect says
// that the machine has received the change, and may have failed because of it.
func (d *Decision) Leaves(name string, suspect bool) bool {
	if !d.PausedItself(name) {
		return d.Dismissed(name)
	}
	return !suspect || d.In.Cluster.Object.Spec.Rollout.Workloads.Accepts(d.heldCommit(name))
}

// heldCommit returns the commit that accepts a machine's failure. It is the one that accepts a hold of the
// workloads too, and always precedes the pause, so that one commit can pause and accept.
func (d *Decision) heldCommit(name string) string {
	var sent, beforePause string
	if t := d.Next.Trial; t != nil {
		sent = t.Commit
	}
	if previous := d.In.Previous(); previous != nil && d.PausedItself(name) {
		beforePause = previous.Cluster.Commit
	}
	return cmp.Or(d.Next.Machines[name].HeldCommit, sent, beforePause, d.In.Cluster.Commit)
}

// TrackHeldCommits records the commit that each paused machine holds, so that later commits do not change it.
func TrackHeldCommits(d *Decision) {
	for name, memory := range d.Next.Machines {
		if d.PausedItself(name) && d.Next.FlightOf(name).Machine() != "" {
			memory.HeldCommit = d.heldCommit(name)
		} else {
			memory.HeldCommit = ""
		}
	}
}

// AcceptHold is the remedy that lets a held commit continue.
func AcceptHold(commit string) remedy.Remedy {
	return remedy.Edit(`set spec.rollout.workloads.accept to "%.12s"`, commit).When("to continue anyway")
}

// ContinueWithout is the remedy that leaves a failed machine behind.
func (d *Decision) ContinueWithout(name string) remedy.Remedy {
	accept := AcceptHold(d.heldCommit(name))
	if d.PausedItself(name) {
		return accept
	}
	return remedy.Edit("pause %s", name).Then(accept).When("%s", accept.Condition)
}

// WhilePaused adds to a machine's failure what its pause changes. It returns any other verdict as it is.
func (d *Decision) WhilePaused(name string, failure core.Verdict) core.Verdict {
	if failure.None() || !d.PausedItself(name) {
		return failure
	}
	message := diag.Newf("%s; its pause does not end this failure", d.PastPause(name, failure.Message))
	hasExit := slices.ContainsFunc(message.Remedies(), func(r remedy.Remedy) bool { return r.Condition == "" })
	if !hasExit && d.Next.FlightOf(name).Rollback != nil {
		message = message.With(core.Unpause)
	}
	failure.Message = message.With(d.ContinueWithout(name))
	return failure
}
