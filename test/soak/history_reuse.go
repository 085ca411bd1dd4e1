package soak

import (
	"slices"
	"time"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

// seeToRemoved deletes the file of a removed machine, or approves a wiped worker again.
func (r *run) seeToRemoved(c *wantedCluster, state *clusterstate.State, name string) {
	want := c.machines[name]
	if want.reused && !removedSince(state, name, want.at) {
		return // The history converges only if the agent acts on the new approval.
	}
	if r.reuses(want) {
		want.reused = true
		want.approved = true
		want.at = time.Now()
		r.w.befell("removed machine approved again")
		r.push("approved " + name + " of " + c.c.Name + " again")
		return
	}
	r.w.say("%s of %s is removed: its file goes", name, c.c.Name)
	delete(c.machines, name)
	r.push("took " + name + " of " + c.c.Name + " out")
}

func (r *run) reuses(want *wantedMachine) (waiting bool) {
	m := want.m
	if want.reused || m.ControlPlane() {
		return false
	}
	r.locked(func() { waiting = m.Wiped > 0 && m.Powered && m.Stage == model.StageMaintenance })
	return waiting
}

// removedSince reports whether a removal of the machine has completed after a time.
func removedSince(state *clusterstate.State, name string, since time.Time) bool {
	return slices.ContainsFunc(state.Operations, func(op *clusterstate.OperationState) bool {
		if op.Target != name || op.Action != schema.ActionRemove {
			return false
		}
		return op.Phase == clusterstate.OperationCompleted && op.FinishedAt.After(since)
	})
}
