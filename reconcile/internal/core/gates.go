package core

import (
	"slices"
	"time"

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

// GateMoment names the moments of a wait.
func GateMoment(w *statefile.GateWait) string { return "gates " + w.Owner + " " + w.Machine }

func gateMoments(s *statefile.State, add func(string, time.Time)) {
	for _, w := range s.GateWaits {
		moment := GateMoment(w)
		add(moment, w.Interrupted)
		for _, g := range w.Gates {
			add(moment, g.Since)
			add(moment, g.OpenSince)
			add(moment, g.Advanced)
		}
	}
}

func cloneGateWaits(waits []*statefile.GateWait) (clones []*statefile.GateWait) {
	for _, w := range waits {
		clone := *w
		clone.Gates = slices.Clone(w.Gates)
		clones = append(clones, &clone)
	}
	return clones
}
