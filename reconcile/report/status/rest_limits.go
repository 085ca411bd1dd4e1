package status

import (
	"time"

	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
)

// Rest is what a foreground run waits for, and for how long it does so without progress.
// The zero value ends the run at once.
type Rest struct {
	For   core.Awaited
	Limit time.Duration
}

// Limits gives each kind of wait its limit.
type Limits struct {
	Timing core.Timing
	// Step is the longest limit of the steps under way.
	Step time.Duration
}

// LimitsOf returns the limits after a decision.
func LimitsOf(timing core.Timing, waits core.Waits) Limits {
	return Limits{Timing: timing, Step: waits.LongestLimit()}
}

// ForPerson allows a few more passes, because the agent may be between two steps.
func (l Limits) ForPerson() Rest { return Rest{core.Person, 5 * l.Timing.Busy} }

// ForRecovery is the wait for a fault that may pass, and for any cause that is not known.
func (l Limits) ForRecovery() Rest { return Rest{core.Recovery, l.Timing.Return} }

// ForCleanup is the wait for a rollback or an uncordon that cannot start yet.
func (l Limits) ForCleanup() Rest { return Rest{core.Recovery, l.Timing.ComeBack} }

// ForOwnWork outlasts the deadline of every step, so it only ends a run in which none has applied.
func (l Limits) ForOwnWork() Rest { return Rest{core.OwnWork, l.ownWork() + l.Timing.Return} }

// ownWork covers a background call, and then the step under way or a reboot.
func (l Limits) ownWork() time.Duration {
	return core.PullTimeout(l.Timing) + max(l.Step, l.Timing.Return)
}

// beforeStall is how long a wait may last before it is a problem. A step that has a timeout gets that time in addition.
func (l Limits) beforeStall(s *clusterstate.State, waits core.Waits) Rest {
	limit := l.withoutProgress()
	if core.Restoring(s) != nil || readout.Of(s.Ready).Reason == "Locked" {
		return Rest{core.OwnWork, limit + recovery.DefaultTiming().All} // One step transfers the whole snapshot.
	}
	if hasTimeout(s, waits) {
		return Rest{core.OwnWork, limit + l.ownWork()}
	}
	return Rest{core.Recovery, limit}
}

// withoutProgress is reason.WaitLimit at the time scale of the machines.
func (l Limits) withoutProgress() time.Duration {
	scale := float64(l.Timing.Return) / float64(core.DefaultTiming().Return)
	return time.Duration(scale * float64(reason.WaitLimit))
}

// forCall outlasts the time after which a call without an effect is reported.
func (l Limits) forCall() Rest { return Rest{core.Time, l.Timing.MendCap + l.Timing.Patience} }

// forStabilizing lets a machine that has just recovered appear as Ready in the final status.
func (l Limits) forStabilizing() Rest { return Rest{core.Time, 2 * l.Timing.Quiet} }
