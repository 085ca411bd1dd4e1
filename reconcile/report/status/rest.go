package status

import (
	"slices"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/trial"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/exclusion"
	"ichor.maesh.dev/statefile/readout"
)

// RestOfBlocked is RestOf for a pass that ended without a decision.
func RestOfBlocked(why string, limits Limits) Rest {
	switch {
	case needsPerson(why), why == "NoCluster":
		return Rest{}
	case why == "Standby": // The lease also lapses while a laptop sleeps, and is then acquired again.
		return Rest{core.Time, 3 * statefile.LeaseTTL}
	}
	return limits.ForRecovery()
}

// RestOf returns what a foreground run waits for after a decision.
func RestOf(c ClusterStatus, s *clusterstate.State, waits core.Waits, limits Limits) Rest {
	rest := restOfWork(c, s, waits, limits)
	if rest.For == core.Person && quietPeriodRuns(s) {
		// Stopped work continues once its machine is healthy, which takes a whole quiet period.
		rest.Limit = max(rest.Limit, limits.forStabilizing().Limit)
	}
	return rest
}

func restOfWork(c ClusterStatus, s *clusterstate.State, waits core.Waits, limits Limits) Rest {
	if c.Reason == "Paused" && backupRuns(s) {
		return limits.ForOwnWork()
	}
	if c.Reason == "Paused" || c.Reason == "Locked" {
		return Rest{} // Not even the work in flight advances.
	}
	if c.Reason == "ShutDown" {
		// No other work advances until the machines are back, so its deadlines do not apply.
		if c.poweredOn() {
			return limits.ForRecovery()
		}
		return limits.forStabilizing()
	}
	if workAdvances(s) {
		return limits.ForOwnWork()
	}
	if c.Sync.Result == clusterstate.ResultFailure {
		if workMayResume(c, s, waits) {
			return limits.ForCleanup()
		}
		return limits.ForPerson()
	}
	if len(s.Intents()) == 0 && awaitsDowngrade(c, s) {
		return limits.forStabilizing()
	}
	if trial.Settling(s.Trial) {
		return limits.ForOwnWork()
	}
	if len(s.Intents()) > 0 {
		return limits.forCall()
	}
	if workMayResume(c, s, waits) {
		if preparing(s, waits) {
			return limits.ForOwnWork()
		}
		return limits.ForRecovery()
	}
	if c.Sync.Undecided() {
		return restOfPending(c, s, waits, limits)
	}
	if c.Ready || c.onlyLacksExcluded() {
		return Rest{}
	}
	if c.Reason == "SyncingManifests" { // A restore requests a sync without a commit.
		return restOfPending(c, s, waits, limits)
	}
	if c.anyMember(MachineStatus.recovering) {
		return limits.ForRecovery()
	}
	return limits.forStabilizing()
}

// awaitsDowngrade reports whether a machine has failed with a reverted version, and nothing else is due.
func awaitsDowngrade(c ClusterStatus, s *clusterstate.State) bool {
	pending := core.FindOperation(s, func(op *clusterstate.OperationState) bool { return op.Phase == clusterstate.OperationPending })
	if pending != nil || slices.ContainsFunc(s.Flights, unfinished) || c.anyMember(MachineStatus.outOfSync) {
		return false
	}
	return c.anyMember(func(m MachineStatus) bool { return m.downgrade() != nil })
}

// restOfPending is RestOf for work that is due, while nothing is in flight.
func restOfPending(c ClusterStatus, s *clusterstate.State, waits core.Waits, limits Limits) Rest {
	if waits.Runs(core.ForGateHold) {
		return limits.ForOwnWork()
	}
	if c.Ready || needsPerson(c.Reason) {
		return limits.ForPerson() // A Ready cluster has only changes that the agent does not start.
	}
	if preparing(s, waits) {
		return limits.ForOwnWork()
	}
	if waits.EtcdNeedsPerson {
		return limits.ForPerson()
	}
	if c.Reason == "OriginUnknown" && !c.anyMember(MachineStatus.unreachable) {
		return Rest{core.Time, limits.Timing.Patience} // A backup destination cannot be listed.
	}
	if onlyPersonHelps(s, waits) {
		return limits.ForPerson()
	}
	return limits.ForRecovery()
}

func (c *ClusterStatus) anyMember(match func(MachineStatus) bool) bool {
	return slices.ContainsFunc(c.Machines, func(m MachineStatus) bool { return m.member() && match(m) })
}

func (m MachineStatus) unreachable() bool { return m.Reason == "Unreachable" }

// Excluded reports whether a restore has left the machine out. Only a person can bring it back.
func (m MachineStatus) Excluded() bool { return m.condition(exclusion.ConditionExcluded) != nil }

// onlyLacksExcluded reports whether the cluster is Ready except for excluded machines.
func (c *ClusterStatus) onlyLacksExcluded() bool {
	awaited := c.anyMember(func(m MachineStatus) bool { return !m.Ready && !m.Excluded() })
	return c.Reason == "MachinesNotReady" && !awaited
}

func backupRuns(s *clusterstate.State) bool {
	return core.FindOperation(s, func(op *clusterstate.OperationState) bool {
		return op.Kind == string(schema.OperationEtcdBackup) && op.Phase == clusterstate.OperationRunning
	}) != nil
}

// workAdvances reports whether an operation, a rollout or an upgrade is in a step that has a deadline.
func workAdvances(s *clusterstate.State) bool {
	if core.FindOperation(s, func(op *clusterstate.OperationState) bool { return op.Phase == clusterstate.OperationRunning }) != nil {
		return true
	}
	if s.Observing {
		return false
	}
	return core.FindRollout(s, core.Advances) != nil || activity.Upgrade.HasLock(s) && slices.ContainsFunc(s.Flights, unfinished)
}

// workMayResume reports whether a retry, a rollback, an uncordon or an operation can follow without a person.
func workMayResume(c ClusterStatus, s *clusterstate.State, waits core.Waits) bool {
	for _, f := range s.Flights {
		if !s.Observing && unfinished(f) && !waits.NeedsPerson(f.Machine()) {
			return true
		}
	}
	for _, op := range s.Operations {
		if op.Phase == clusterstate.OperationPending && !heldByPerson(c, s, op) {
			return true
		}
		if c.backFromShutdown(s, op) {
			return true
		}
	}
	return len(s.Cordons) > 0
}

// backFromShutdown reports whether a node shutdown has only its uncordon and its completion left.
func (c *ClusterStatus) backFromShutdown(s *clusterstate.State, op *clusterstate.OperationState) bool {
	if op.Phase != clusterstate.OperationShutDown || s.Observing {
		return false
	}
	return c.anyMember(func(m MachineStatus) bool { return m.Name == op.Target && m.Ready })
}

// heldByPerson reports whether a pending operation waits for a paused machine or a paused operation.
func heldByPerson(c ClusterStatus, s *clusterstate.State, op *clusterstate.OperationState) bool {
	for _, m := range c.Machines {
		if m.Name != op.Target {
			continue
		}
		if m.Reason == "Paused" {
			return true
		}
		if !m.Healthy {
			return false // A repair supersedes the paused operation once the machine has failed for long enough.
		}
	}
	first := activity.Check(s, activity.Holds, activity.Of(op.Kind, op.Action), op).Operation
	return first != nil && first.Phase == clusterstate.OperationPaused
}

// preparing reports whether the next step waits for a background call, a health gate or the
// workloads, within their deadlines.
func preparing(s *clusterstate.State, waits core.Waits) bool {
	if slices.ContainsFunc(s.GateWaits, awaitsGates) {
		return true
	}
	return waits.Preparing || trial.Strands(s.Trial) || trial.AwaitsTimeout(s.Trial)
}

// awaitsGates is false once a gate has timed out, or all have passed. A later step may still keep the record.
func awaitsGates(wait *clusterstate.GateWait) bool {
	if slices.ContainsFunc(wait.Gates, func(g clusterstate.GateStatus) bool { return g.Blocked }) {
		return false
	}
	return len(wait.Gates) == 0 || slices.ContainsFunc(wait.Gates, func(g clusterstate.GateStatus) bool { return g.Message != diag.None })
}

// unfinished reports whether a flight has a rollback, or a change that has not stopped.
func unfinished(f clusterstate.Flight) bool {
	switch {
	case f.Rollout != nil && f.Rollout.Stopped == diag.None:
		return true
	case f.Node != nil && f.Node.Stopped == diag.None:
		return true
	case f.Component != nil && f.Component.Stopped == diag.None:
		return true
	}
	return f.Rollback != nil
}

// inFlight reports whether the agent has started something that it should not abandon.
func inFlight(s *clusterstate.State) bool {
	if !s.Observing && slices.ContainsFunc(s.Flights, unfinished) {
		return true
	}
	return len(s.Cordons) > 0 || slices.ContainsFunc(s.Operations, func(op *clusterstate.OperationState) bool {
		return op.Phase == clusterstate.OperationPending || op.Phase == clusterstate.OperationRunning
	})
}

// OperationsAtRest reports whether the state has all the given operations, and no work in flight.
func OperationsAtRest(s *clusterstate.State, digests []string) bool {
	for _, digest := range digests {
		if core.FindOperation(s, func(op *clusterstate.OperationState) bool { return op.Digest == digest }) == nil {
			return false
		}
	}
	// A restore or an upgrade ends with a sync, whose outcome only the pass after it stores.
	if s.Manifests.Pending() && !upgradeRemains(s) || readout.Of(s.Ready).Reason == "SyncingManifests" {
		return false
	}
	if trial.Settling(s.Trial) {
		return false // Without an agent, nothing else would finish the check of its change.
	}
	return !inFlight(s) && len(s.Intents()) == 0
}

// upgradeRemains reports whether a machine has yet to be upgraded. A manifest sync follows the last one.
func upgradeRemains(s *clusterstate.State) bool {
	for _, m := range s.Machines {
		if m.Upgrade != nil {
			return true
		}
	}
	return false
}
