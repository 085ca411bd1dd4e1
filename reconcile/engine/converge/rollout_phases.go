package converge

import (
	"time"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
)

// The rollout on one machine is one of two sequences. The calls' outcomes (rollout_intent.go) make the
// transitions that are marked with *.
//
//	sendingTry *> trying *> confirming *> settling -> done
//	staging -> done, and later: draining *> returning -> uncordoning -> done
//
// A call without effect leads to awaitingRetry, and a failed drain through uncordoning to awaitingDrain.
// Three calls without effect, or a machine that does not recover, lead to a stopped phase.
// A machine that has returned to its previous config is recovering until it is healthy.

// rolloutPhase is the phase of one machine. The stored record has a step and, after a failure, a message.
type rolloutPhase int

const (
	sendingTry rolloutPhase = iota
	trying
	confirming
	settling
	recovering
	staging
	awaitingRetry
	stoppedAtConfig
	draining
	returning
	uncordoning
	awaitingDrain
	stoppedAtReboot
)

var phaseOfStep = map[clusterstate.RolloutPhase]rolloutPhase{
	clusterstate.PhaseTry:      sendingTry,
	clusterstate.PhaseTried:    trying,
	clusterstate.PhaseConfirm:  confirming,
	clusterstate.PhaseSettle:   settling,
	clusterstate.PhaseRecover:  recovering,
	clusterstate.PhaseStage:    staging,
	clusterstate.PhaseAgain:    awaitingRetry,
	clusterstate.PhaseDrain:    draining,
	clusterstate.PhaseReboot:   returning,
	clusterstate.PhaseUncordon: uncordoning,
	clusterstate.PhaseLater:    awaitingDrain,
}

func phaseOf(r *clusterstate.RolloutState) rolloutPhase {
	switch {
	case r.Stopped == diag.None:
		return phaseOfStep[r.Phase]
	case rebooting(r):
		return stoppedAtReboot
	}
	return stoppedAtConfig
}

func (p rolloutPhase) stopped() bool { return p == stoppedAtConfig || p == stoppedAtReboot }

// stateOf returns how a machine's configs relate to Git in this decision.
func (f *roller) stateOf(name string) configState {
	if state, compared := f.states[name]; compared {
		return state
	}
	return configUnknown
}

// timeInPhase returns how long a machine has been in its phase.
func (f *roller) timeInPhase(r *clusterstate.RolloutState) time.Duration {
	return f.In.Elapsed(r.Since)
}

// await records that a machine may stay in its phase for so long.
func (f *roller) await(r *clusterstate.RolloutState, limit time.Duration) core.Wait {
	return f.In.AwaitStep(r.Machine, r.Since, limit)
}

// resume continues with one machine, and ends the rollout there once it is done.
func (f *roller) resume(r *clusterstate.RolloutState) *core.Action {
	if f.abandons(r) {
		f.leave(r)
		return nil
	}
	if f.PausedItself(r.Machine) {
		f.Verdicts[r.Machine] = f.watchPaused(r)
		return nil
	}
	step := f.apply
	if rebooting(r) {
		step = f.reboot
	}
	if action, done := step(f.In.Cluster.Machine(r.Machine), r); !done {
		return action
	}
	f.keepAsCanary(r)
	f.rollBackFirst(r)
	endRollout(f.Next, r)
	return nil
}

// leave ends the rollout on a machine unfinished. If a paused machine's try has restarted etcd, the
// rollout first keeps the lock until that expires, because Talos then restarts etcd again.
func (f *roller) leave(r *clusterstate.RolloutState) {
	name := r.Machine
	restartsAgain := r.RestartsEtcd && tries(r, f.In.Seen[name].Config)
	if !restartsAgain || !f.PausedItself(name) || f.late(r) {
		endRollout(f.Next, r)
		return
	}
	r.Cause = diag.None // The machine has not failed, so the expiry must not stop the rollout.
	f.Verdicts[name] = core.Verdictf("RollingOut", "%s is paused; the others wait until its try has expired, which restarts its etcd", name)
}

// abandons reports whether the rollout leaves a machine in any phase. A tried config then reverts by itself.
func (f *roller) abandons(r *clusterstate.RolloutState) bool {
	if f.Leaves(r.Machine, f.configIsSuspect(r)) {
		return true
	}
	if phaseOf(r).stopped() && f.In.Seen[r.Machine].Reverted {
		return true
	}
	return yieldsToAlarm(f.Decision, r)
}
