package status

import (
	"cmp"
	"time"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/healthgate"
	"ichor.maesh.dev/reconcile/internal/ops"
	"ichor.maesh.dev/reconcile/internal/trial"
	"ichor.maesh.dev/statefile"
)

// stepGates is the step of a cluster or an operation that waits for health gates.
const stepGates = "gates"

// deadlinesOf returns when each step under way times out, or nil. It is only for display: the engine
// times the steps itself, and allows more time after a restart.
func deadlinesOf(in *core.Input) (list []statefile.Deadline) {
	s := in.State
	add := func(subject, step string, at time.Time) {
		if !at.IsZero() {
			list = append(list, statefile.Deadline{Subject: subject, Step: step, At: at.UTC()})
		}
	}
	for _, m := range in.Cluster.Machines {
		name := m.Metadata.Name
		f := core.FlightOf(s, name)
		add(name, workOf(f).Step, flightDeadline(in, f, core.IsControlPlane(m)))
		add(name, core.ReasonCheckingWorkloads, trial.Deadline(in, s.Trial, name))
	}
	for _, op := range s.Operations {
		if op.Phase == statefile.OperationRunning {
			add(op.Digest, op.Step, ops.Deadline(in, op))
		}
	}
	add("", stepGates, gateDeadline(in, s))
	if settling(s.Trial) {
		add("", core.ReasonCheckingWorkloads, trial.SettlesAt(in, s.Trial))
	}
	return list
}

// flightDeadline returns the zero time for a step without a timeout.
func flightDeadline(in *core.Input, f statefile.Flight, controlPlane bool) time.Time {
	timing := in.Timing
	if e := core.DrainOf(f); e != nil && workOf(f).Step == stepDraining {
		return e.Since.Add(in.Cluster.Object.Spec.Rollout.Drain.Limit())
	}
	switch {
	case f.Rollback != nil, !core.Stopped(f).None():
	case f.Rollout != nil:
		switch r := f.Rollout; r.Phase {
		case core.PhaseTry, core.PhaseTried:
			return r.Since.Add(core.TryTimeout(timing, controlPlane))
		case core.PhaseConfirm, core.PhaseSettle, core.PhaseStage:
			return r.Since.Add(timing.ComeBack)
		case core.PhaseReboot:
			return r.Since.Add(timing.Return)
		}
	case f.Component != nil:
		return f.Component.Since.Add(timing.ComeBack)
	case f.Node != nil && f.Node.Phase == core.UpgradeInstalling:
		return f.Node.Since.Add(core.InstallTimeout(timing))
	case f.Node != nil && f.Node.Phase == core.UpgradeReboot:
		return f.Node.Since.Add(timing.Return)
	}
	return time.Time{}
}

// gateDeadline returns when the first closed gate counts as blocked, or the zero time.
func gateDeadline(in *core.Input, s *statefile.State) (first time.Time) {
	for _, wait := range s.GateWaits {
		timeouts := map[string]time.Duration{}
		for _, gate := range healthgate.Of(in.Cluster.Object.Spec.Rollout) {
			timeouts[gate.Name] = gate.Timeout
		}
		for _, gate := range wait.Gates {
			closed := gate.Message != "" && !gate.Blocked && gate.OpenSince.IsZero()
			at := gate.Since.Add(timeouts[gate.Name])
			if closed && (first.IsZero() || at.Before(first)) {
				first = at
			}
		}
	}
	return first
}

// MachineDeadline returns when the step of a machine times out, or the zero time if that is not known.
func (c *ClusterStatus) MachineDeadline(m MachineStatus) time.Time {
	return c.deadlineOf(m.Name, cmp.Or(m.Work.Step, m.Reason))
}

// OperationDeadline is MachineDeadline for an operation.
func (c *ClusterStatus) OperationDeadline(op OperationStatus) time.Time {
	if op.Step == stepGates {
		return c.GateDeadline()
	}
	return c.deadlineOf(op.Digest, op.Step)
}

// deadlineOf uses the reader's clock. It matches the step, because the state can be newer than the deadlines.
func (c *ClusterStatus) deadlineOf(subject, step string) time.Time {
	if c.Freshness != nil && !c.Freshness.Running {
		return time.Time{} // Nothing keeps the time.
	}
	for _, d := range c.deadlines {
		if d.Subject == subject && d.Step == step {
			return d.At.Add(c.skew)
		}
	}
	return time.Time{}
}

// GateDeadline returns when a closed health gate counts as blocked, or the zero time.
func (c *ClusterStatus) GateDeadline() time.Time { return c.deadlineOf("", stepGates) }

// SettlesAt returns when the workloads will have been watched for long enough. It is zero unless
// every machine is done, and only that remains.
func (c *ClusterStatus) SettlesAt() time.Time {
	if c.Reason != core.ReasonCheckingWorkloads || c.deferredChange().Result != "" {
		return time.Time{}
	}
	return c.deadlineOf("", core.ReasonCheckingWorkloads)
}

// Awaited returns what the cluster waits for, without remedies. If its own message only counts the
// machines, this is the cause of the one that needs the most attention.
func (c *ClusterStatus) Awaited() string {
	if m := c.worstMachine(); m != nil {
		return m.Diagnose().Cause()
	}
	return c.Diagnose().Cause()
}
