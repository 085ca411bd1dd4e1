package gate

import (
	"slices"

	"ichor.maesh.dev/kube/drain"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/admit"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
)

// refuseSpread keeps an untested or failed change from reaching a further machine.
func refuseSpread(a Attempt) diag.Message {
	return admit.Recheck(core.Cluster{Object: a.Cluster, Machines: a.Machines}, a.State, a.Action).Message
}

// refuseUndrained lets a rollout, an upgrade or a signed reboot or shutdown take a machine down only
// while its drain holds, or after the reason for skipping the drain was stored.
func refuseUndrained(a Attempt) diag.Message {
	if !slices.Contains(core.EndsBoot, a.Action.Kind) {
		return diag.None
	}
	flight := a.State.FlightOf(a.Action.Machine)
	e := core.DrainOf(flight)
	switch op := core.AcceptedOperation(a.State, a.Action.Operation); {
	case a.Action.Lock == core.LockRollout && flight.Rollout != nil:
		e = flight.Rollout.Evacuation
	case a.Action.Lock == core.LockRollout, a.Action.Image != "":
	case op != nil && (op.Action == schema.ActionReboot || op.Action == schema.ActionShutdown):
		e = op.Evacuation
	default:
		return diag.None // Removals, join repairs and a cluster shutdown have their own guards.
	}
	if !drain.Over(e) || e.Drained && e.Cordoned && e.Lifted {
		return diag.New("it is not drained, and nothing permits skipping the drain")
	}
	return diag.None
}
