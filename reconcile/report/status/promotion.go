package status

import (
	"fmt"
	"slices"

	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Soaking reports whether the time that passes in a state counts towards a promotion. A machine
// that Ichor is changing does not degrade the cluster, but it has not shown that it works either.
func Soaking(s *clusterstate.State) bool {
	c := StatusOf(s, nil)
	return c.Health.Status == reason.HealthHealthy && c.Sync.Result != clusterstate.ResultFailure && !checksWorkloads(s) &&
		!slices.ContainsFunc(c.Machines, func(m MachineStatus) bool { return m.member() && !m.Healthy })
}

// CommitFailure describes the failure of a cluster's newest commit, or returns "".
func CommitFailure(s *clusterstate.State) string {
	if sync := StatusOf(s, nil).Sync; sync.Result == clusterstate.ResultFailure {
		return fmt.Sprintf("its commit %.12s has failed with %s", sync.Attempted.Hash, sync.Reason)
	}
	return ""
}

// AppliedCommitSucceeded reports whether a cluster's machines have shown what its applied commit declares.
func AppliedCommitSucceeded(s *clusterstate.State) bool {
	c := StatusOf(s, nil)
	return c.OutcomeOf(s.Revision.Applied).Result == clusterstate.ResultSuccess
}

// Standstill returns why no change can succeed in a cluster now, or "". It leaves out the steps of a rollout,
// because each would change the status of the clusters that wait.
func Standstill(s *clusterstate.State) string {
	switch c := StatusOf(s, nil); {
	case c.Observing:
		return "it is in observe mode"
	case c.Reason == "Paused":
		return "it is paused"
	case c.Freeze != nil:
		return "it is frozen until " + c.Freeze.Until.UTC().Format(core.MinuteFormat)
	case s.SharedWait != nil:
		return "it waits for another cluster itself"
	case c.Health.Status != reason.HealthHealthy:
		return "it is not healthy"
	case c.anyMember(func(m MachineStatus) bool { return needsPerson(m.Reason) }):
		return "one of its machines waits for a person"
	}
	return ""
}

// HaltOf returns what keeps a cluster's newest commit from succeeding, or nil if it may succeed at any time.
func HaltOf(s *clusterstate.State) *clusterstate.Standstill {
	c := StatusOf(s, nil)
	halt := &clusterstate.Standstill{Commit: c.Sync.Attempted.Hash, Reason: c.Reason}
	// A refusal does not stop the applied commit, which may have the files that a follower waits for.
	continues := c.OutcomeOf(s.Revision.Applied).Result == clusterstate.ResultPending
	switch {
	case c.Sync.Result == clusterstate.ResultFailure && c.Verdict.NeedsPerson && !continues, c.Reason == "Paused":
		return halt
	case c.Freeze != nil && !c.Ready && !slices.ContainsFunc(s.Flights, unfinished) && c.anyMember(MachineStatus.outOfSync):
		halt.Until = c.Freeze.Until
		return halt
	}
	return nil
}

// checksWorkloads reports whether the workloads have yet to show that a change did them no harm.
func checksWorkloads(s *clusterstate.State) bool {
	if s.Trial == nil {
		return false
	}
	return s.Trial.Phase != clusterstate.TrialWaiting || len(s.Trial.Findings) > 0
}
