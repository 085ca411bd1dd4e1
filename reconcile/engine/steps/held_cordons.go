package steps

import (
	"fmt"

	"ichor.maesh.dev/kube/drain"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
)

// HeldCordon is a cordon of Ichor. Why is what keeps it, or "" while its work advances.
type HeldCordon struct {
	Drain *clusterstate.Evacuation
	Why   string
}

// HeldCordons returns the cordons that a state records, by machine. A machine that was shut down
// on request is meant to have one.
func HeldCordons(s *clusterstate.State) map[string]HeldCordon {
	held := map[string]HeldCordon{}
	add := func(name string, e *clusterstate.Evacuation, stalled bool, why string) {
		if !stalled {
			why = ""
		}
		if drain.CordonPending(e) {
			held[name] = HeldCordon{Drain: e, Why: why}
		}
	}
	for n, left := range s.Cordons {
		add(left.Machine, &s.Cordons[n].Evacuation, true, "Ichor could not remove the cordon yet")
	}
	for _, op := range s.Operations {
		if op.Phase != clusterstate.OperationShutDown {
			add(op.Target, op.Evacuation, op.Phase != clusterstate.OperationRunning, fmt.Sprintf("operation %s is %s", op.Name, op.Phase))
		}
	}
	for _, f := range s.Flights {
		add(f.Machine(), core.DrainOf(f), !core.Stopped(f).None(), "its change has stopped")
	}
	return held
}

// MachinePaused reports whether a machine has the annotation that pauses it.
func MachinePaused(d *Decision, name string) (paused bool) {
	if m := d.In.Cluster.Machine(name); m != nil {
		_, paused = core.Paused(m.Metadata)
	}
	return paused
}
