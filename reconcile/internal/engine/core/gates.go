package core

import (
	"slices"

	"ichor.maesh.dev/reconcile/internal/healthgate"
	"ichor.maesh.dev/statefile"
)

// Gates is the health gates' part of an Input.
type Gates struct {
	// View is nil unless the gates were observed in this pass. Plan.NeedGates requests it.
	View *healthgate.View
	// AssumeOpen is set in forecasts.
	AssumeOpen bool
}

func cloneGateWaits(waits []*statefile.GateWait) (clones []*statefile.GateWait) {
	for _, w := range waits {
		clone := *w
		clone.Gates = slices.Clone(w.Gates)
		clones = append(clones, &clone)
	}
	return clones
}
