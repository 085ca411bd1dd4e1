package soak

import (
	"slices"
	"strings"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

// clusterShutdown checks a call if it belongs to a cluster shutdown, and reports whether it does.
// These rules replace those for quorum and unavailable workers.
func (o *monitor) clusterShutdown(t taken, i *meant, state *clusterstate.State, what string) bool {
	n := slices.IndexFunc(state.Operations, func(op *clusterstate.OperationState) bool { return op.Digest == i.Operation && op.Kind == kindShutdown })
	if n < 0 {
		stage := state.ShutdownStage()
		if stage == clusterstate.ShutdownStopping && t.Action == "restart-service" && i.Owner == clusterstate.OwnerHungKubelet {
			return true // It prepares the machine's shutdown.
		}
		if stage != "" && state.Writer == i.Writer {
			o.violate(ruleShutdown, "%s was accepted during a cluster shutdown (%s)", what, stage)
		}
		return false
	}
	key := i.Operation + " shutdown " + t.Machine.UUID
	if o.byOperation[key]++; o.byOperation[key] > 1 || t.Action != "shutdown" {
		o.violate(ruleShutdown, "%s is not the machine's one call of a cluster shutdown", what)
	}
	record := state.Operations[n].Shutdown
	if record == nil || !t.Machine.ControlPlane() {
		return true
	}
	for _, said := range record.Machines {
		m := t.Machine.Cluster.Machine(said.Name)
		runs := m.Powered && m.Stage == model.StageRunning && m.BootID() == said.BootID
		// Nothing can tell a machine that neither the agent nor Kubernetes hears from one that is off.
		if unheard := said.Off && (!said.Witnessed || !m.TouchedAt.IsZero()); runs && !unheard && !m.ControlPlane() && m.Name != state.AgentOn {
			o.violate(ruleShutdown, "%s was accepted while the worker %s runs", what, m.Name)
		}
	}
	return true
}

// notReturned names a machine that contradicts the completion of a cluster shutdown, or returns "".
// After the return timeout, a machine may still be off, if the result says so.
func (o *monitor) notReturned(cluster string, was, op *clusterstate.OperationState) string {
	if was == nil || was.Shutdown == nil {
		return ""
	}
	timedOut := was.Step == clusterstate.ShutdownReturning && op.FinishedAt.Sub(was.StepSince) >= core.DefaultTiming().Return
	if timedOut && strings.Contains(display.Text(op.Message), " is not back") {
		return ""
	}
	for _, said := range was.Shutdown.Machines {
		if m := o.w.cluster(cluster).Machine(said.Name); said.Sent && m.BootID() == said.BootID {
			return m.Name + " has not restarted"
		}
	}
	return ""
}
