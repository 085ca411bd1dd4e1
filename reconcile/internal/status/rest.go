package status

import (
	"slices"
	"time"

	"ichor.maesh.dev/internal/reason"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/statefile"
)

// Rest tells a foreground run whether it can end. The zero value means that work remains.
type Rest struct {
	Reached bool
	// Hold is how long the cluster must stay like this, because the agent may be between two steps.
	Hold time.Duration
}

// RestOfBlocked is RestOf for a pass that ended without a decision.
func RestOfBlocked(why string, timing core.Timing) Rest {
	switch {
	case reason.Status.Of(why).Is(reason.NeedsOperator), why == "NoCluster":
		return Rest{Reached: true}
	case why == "Standby": // The lease also lapses while a laptop sleeps, and is then acquired again.
		return Rest{true, 3 * statefile.LeaseTTL}
	}
	return Rest{true, timing.Return}
}

// RestOf reports whether the newest commit has its outcome, or waits for a person or a window.
func RestOf(c ClusterStatus, s *statefile.State, timing core.Timing) Rest {
	settle := 5 * timing.Busy
	unfinished := inFlight(s)
	switch {
	case c.Reason == "Paused", c.Reason == "Locked":
		return Rest{Reached: true}
	case unfinished && core.FindRollout(s, core.Advances) != nil && !s.Observing:
		return Rest{} // That includes a rollback, and has its own timeouts.
	case c.Sync.Result == statefile.ResultFailure && unfinished:
		return Rest{true, timing.ComeBack} // A rollback or an uncordon usually ends sooner.
	case c.Sync.Result == statefile.ResultFailure:
		return Rest{true, settle}
	case c.Reason == core.WorkloadsUnchecked && s.Lock == nil: // A retry waits for the same read.
		return Rest{true, settle}
	case unfinished, len(s.Intents()) > 0, settling(s.Trial):
		return Rest{}
	case c.Reason == "SyncingManifests":
		return Rest{true, timing.Return}
	case c.Sync.Result != statefile.ResultPending && c.Ready:
		return Rest{Reached: true}
	case c.Sync.Result != statefile.ResultPending:
		return Rest{true, 2 * timing.Quiet} // A machine may only be stabilizing.
	case c.poweredOn():
		return Rest{true, 3 * timing.Quiet} // The shutdown ends once every machine has stayed Ready.
	case c.awaitsRemoval():
		return Rest{true, settle}
	case c.Ready, waitsForOperator(c.Reason), !slices.ContainsFunc(c.Machines, MachineStatus.member):
		return Rest{true, settle}
	}
	if c.Reason == "OriginUnknown" && !slices.ContainsFunc(c.Machines, func(m MachineStatus) bool { return m.Reason == "Unreachable" }) {
		return Rest{true, timing.Patience} // A backup destination cannot be listed.
	}
	// Only the machines' reasons tell whether one of them will move on by itself.
	// A change that needs a reboot stays pending for as long as an upgrade is postponed.
	followsUpgrade := func(why string) bool {
		return why == "ChangePending" && s.Upgrade != nil && s.Upgrade.Reason == "" && len(s.GateWaits) == 0
	}
	moving := func(m MachineStatus) bool {
		return m.member() && reason.Status.Of(m.Reason).Severity == reason.Progress && !followsUpgrade(m.Reason)
	}
	if (waitsForOperator(c.Sync.WaitingFor) || followsUpgrade(c.Sync.WaitingFor)) && !slices.ContainsFunc(c.Machines, moving) {
		return Rest{true, settle}
	}
	// A fault such as an unreachable machine may pass, but a run must not wait for that forever.
	return Rest{reason.Status.Of(c.Sync.WaitingFor).Severity > reason.Progress || c.anyMachine(core.WorkloadsRegressed), timing.Return}
}

// awaitsRemoval reports whether the replacement of a control plane needs only a signature.
func (c ClusterStatus) awaitsRemoval() bool {
	notReady := func(m MachineStatus) bool { return m.member() && !m.Ready }
	return c.Reason == "Transitioning" && !slices.ContainsFunc(c.Machines, notReady)
}

// settling reports whether the workloads are watched after a change, and have shown no harm. t may be nil.
func settling(t *statefile.Trial) bool {
	if t == nil || t.Phase != statefile.TrialWatching {
		return false
	}
	return len(t.Findings) == 0 && t.Unread == nil
}

func waitsForOperator(why string) bool {
	return reason.Status.Of(why).Is(reason.NeedsOperator | reason.Waits)
}

// inFlight reports whether the agent has started something that it should not abandon.
func inFlight(s *statefile.State) bool {
	advances := func(f statefile.Flight) bool {
		return f.Rollout != nil && f.Rollout.Stopped == "" || f.Rollback != nil || f.Node != nil && f.Node.Stopped == "" || f.Component != nil && f.Component.Stopped == ""
	}
	return !s.Observing && slices.ContainsFunc(s.AllFlights(), advances) || len(s.Cordons) > 0 ||
		slices.ContainsFunc(s.Operations, func(op *statefile.OperationState) bool {
			return op.Phase == statefile.OperationPending || op.Phase == statefile.OperationRunning
		})
}

// OperationsAtRest reports whether the state has all the given operations, and no work in flight.
func OperationsAtRest(s *statefile.State, digests []string) bool {
	for _, digest := range digests {
		if core.FindOperation(s, func(op *statefile.OperationState) bool { return op.Digest == digest }) == nil {
			return false
		}
	}
	return !inFlight(s) && len(s.Intents()) == 0 && !s.Manifests.Pending() // A restore ends with a sync.
}
