package core

import (
	"ichor.maesh.dev/reconcile/healthgate"
	"ichor.maesh.dev/schema"
)

// Gates is the health gates' part of an Input.
type Gates struct {
	// View is nil unless the gates were observed in this pass. Plan.NeedGates requests it.
	View *healthgate.View
	// AssumeOpen is set in forecasts.
	AssumeOpen bool
	// Storage is the last search for storage systems. It can be minutes old, and Plan.NeedStorage renews it.
	Storage healthgate.Detected
}

// GatedRollout returns the cluster's spec.rollout, with the gates of the detected storage added.
func (in *Input) GatedRollout() schema.RolloutSpec {
	return in.Gates.Storage.Request(in.Cluster.Object).Spec
}
