package steps

import (
	"cmp"
	"slices"
	"time"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/healthgate"
	"ichor.maesh.dev/statefile/clusterstate"
)

// continueWait returns the record of a wait, which it creates if needed. A resumed operation
// starts over.
func (d *Decision) continueWait(machine, owner string) *clusterstate.GateWait {
	w := &clusterstate.GateWait{Machine: machine, Owner: owner}
	if op := core.AcceptedOperation(d.Next, owner); op != nil {
		w.Pause = op.Pause
	}
	switch n := slices.IndexFunc(d.Next.GateWaits, func(old *clusterstate.GateWait) bool { return old.Machine == machine && old.Owner == owner }); {
	case n < 0:
		d.Next.GateWaits = append(d.Next.GateWaits, w)
	case d.Next.GateWaits[n].Pause != w.Pause:
		d.Next.GateWaits[n] = w
	default:
		w = d.Next.GateWaits[n]
		w.Interrupted = time.Time{}
	}
	d.awaited = append(d.awaited, w)
	return w
}

// EndGateWaits drops the waits that are over. It runs at the end of every decision.
func EndGateWaits(d *Decision) {
	var kept []*clusterstate.GateWait
	for _, w := range d.Next.GateWaits {
		if (gateWait{d, w}).keep() {
			kept = append(kept, w)
		}
	}
	d.Next.GateWaits = kept
}

// keep reports whether the record is still needed. A short interruption, such as one missed
// observation, neither restarts the timeouts nor ends an eviction. The gates must pass again,
// because another machine may have been disrupted meanwhile.
func (w gateWait) keep() bool {
	switch op := core.AcceptedOperation(w.Next, w.Owner); {
	case w.In.Gates.AssumeOpen, !w.hasGates(), op != nil && op.Phase.Over():
		return false
	case op != nil && op.Phase == clusterstate.OperationPaused:
		w.Evicting = false
		w.Gates = slices.DeleteFunc(w.Gates, func(g clusterstate.GateStatus) bool { return !g.Blocked })
		return len(w.Gates) > 0
	case slices.Contains(w.awaited, w.GateWait):
		return true
	case worstGate(w.Gates).Message == diag.None, disrupting(w.Next, w.Machine):
		return false
	}
	for n := range w.Gates {
		g := &w.Gates[n]
		g.OpenSince = time.Time{}
		g.Checked = time.Time{}
		g.Advanced = time.Time{}
		g.Error = false // It would fail a commit that has removed the need for the gate.
	}
	w.Interrupted = cmp.Or(w.Interrupted, w.In.Timestamp())
	return w.age(w.Interrupted) < w.In.Timing.Patience
}

// disrupting reports whether a machine is past the gates and has not returned.
func disrupting(s *clusterstate.State, machine string) bool {
	f := s.FlightOf(machine)
	rolloutHasLock := s.Lock != nil && s.Lock.Holder == core.LockRollout
	if rolloutHasLock && f.Rollout != nil && f.Rollout.Evacuation != nil {
		return true
	}
	if f.Node != nil && f.Node.Evacuation != nil {
		return true
	}
	return slices.ContainsFunc(s.Operations, func(op *clusterstate.OperationState) bool {
		return op.Target == machine && !op.Phase.Over() && (op.Evacuation != nil || op.Left)
	})
}

// delays reports whether a gate has held up its machine for more than a short time.
func (d *Decision) delays(g clusterstate.GateStatus) bool {
	return g.Message != diag.None && d.In.Elapsed(g.Since) >= d.In.Timing.Patience
}

// GatesDelayed reports whether a gate has held up this decision's wait for more than a short time.
func GatesDelayed(d *Decision) bool {
	return len(d.awaited) == 0 || slices.ContainsFunc(d.awaited, func(w *clusterstate.GateWait) bool {
		return slices.ContainsFunc(w.Gates, d.delays)
	})
}

// currentGates returns the gates that a machine waits for in this decision, or at which its operation has paused.
func (d *Decision) currentGates(machine string) (gates []clusterstate.GateStatus) {
	for _, w := range d.Next.GateWaits {
		if w.Machine != machine {
			continue
		}
		op := core.AcceptedOperation(d.Next, w.Owner)
		paused := op != nil && op.Phase == clusterstate.OperationPaused
		if paused || slices.Contains(d.awaited, w) {
			gates = append(gates, w.Gates...)
		}
	}
	return gates
}

// DelayingGate describes a closed gate that has held up a machine for more than a short time, or returns diag.None.
func DelayingGate(d *Decision, machine string) diag.Message {
	g := worstGate(d.currentGates(machine))
	if !isClosed(g) || !d.delays(g) {
		return diag.None
	}
	if g.Error && !healthgate.IsStorage(g.Name) {
		return g.Message.With(remedy.Edit("correct spec.rollout").When("if the gate is wrong"))
	}
	return g.Message
}

// GateVerdict returns the cluster's status if a gate has timed out or cannot be evaluated.
func GateVerdict(d *Decision) (v core.Verdict) {
	s := d.Next
	for _, w := range s.GateWaits {
		switch g, op := worstGate(w.Gates), core.AcceptedOperation(s, w.Owner); {
		case g.Blocked && op != nil:
			return core.Verdictf("GateBlocked", "operation %s is paused: %s", op.Name, cmp.Or(op.Failure, g.Message))
		case g.Blocked:
			return core.Verdictf("GateBlocked", "the %s waits at %s: %s", w.Owner, w.Machine, g.Message).
				With(d.Plan.Waits.Of(w.Machine).Remedies()...).With(d.openGate(g.Name)...)
		case g.Error && healthgate.IsStorage(g.Name) && !d.declaresGate(g.Name):
			v = core.Verdictf("GateError", "%s waits: %s", w.Machine, g.Message).With(d.openGate(g.Name)...)
		case g.Error:
			v = core.Verdictf("GateError", "%s waits: %s", w.Machine, g.Message).
				With(remedy.Edit("correct spec.rollout"), remedy.Run("ichor plan --live").When("to test a correction"))
		}
	}
	return v
}
