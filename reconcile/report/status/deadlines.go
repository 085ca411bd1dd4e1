package status

import (
	"cmp"
	"slices"
	"time"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
)

// stepGates is the step of a cluster or an operation that waits for health gates.
const stepGates = "gates"

// deadlinesOf returns the first deadline of each step of s that a decision has timed, or nil.
func deadlinesOf(s *clusterstate.State, waits core.Waits) (list []clusterstate.Deadline) {
	for _, wait := range waits.Steps {
		deadline, shown := deadlineFor(s, wait)
		if !shown || !wait.Running() || wait.Since.IsZero() {
			continue
		}
		deadline.At = wait.Deadline().UTC()
		n := slices.IndexFunc(list, func(d clusterstate.Deadline) bool { return d.Subject == deadline.Subject && d.Step == deadline.Step })
		if n < 0 {
			list = append(list, deadline)
		} else if deadline.At.Before(list[n].At) {
			list[n] = deadline
		}
	}
	return list
}

// deadlineFor names the step of a wait as readers know it.
func deadlineFor(s *clusterstate.State, wait core.Wait) (_ clusterstate.Deadline, shown bool) {
	switch wait.Kind {
	case core.ForGate:
		return clusterstate.Deadline{Step: stepGates}, true
	case core.ForWorkloads:
		return clusterstate.Deadline{Subject: wait.Machine, Step: core.ReasonCheckingWorkloads}, true
	case core.ForStep:
		if step := workOf(s.FlightOf(wait.Machine)).Step; step != "" {
			return clusterstate.Deadline{Subject: wait.Machine, Step: step}, true
		}
		op := core.FindOperation(s, func(op *clusterstate.OperationState) bool {
			return op.Phase == clusterstate.OperationRunning && op.Target == wait.Machine && op.Step != ""
		})
		if op != nil {
			return clusterstate.Deadline{Subject: op.Digest, Step: op.Step}, true
		}
	}
	return clusterstate.Deadline{}, false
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
		return display.Cause(m.Diagnose())
	}
	return display.Cause(c.Diagnose())
}
