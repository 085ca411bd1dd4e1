package core

import (
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/secretbundle"
)

// NextBundle describes the cluster's next secrets bundle.
type NextBundle struct {
	// Rotation is zero if there is none, or if Problem says why it is unusable.
	Rotation secretbundle.Rotation
	Problem  string
	// Stale is set in the first pass on a commit, whose bundles have not been opened yet.
	Stale bool
}

// FactDroppedCA is the fact of an ActPruneClientCAs that holds the old CA's fingerprint.
const FactDroppedCA = "dropped"

// LeftAccepting reports whether a machine accepts a new CA only because its rotation was cancelled.
// That is ordinary drift. Any other stage is kept until a rotation changes it.
func LeftAccepting(s *clusterstate.State, machine string, at secretbundle.CAStage) bool {
	return at == secretbundle.CAAccept && s != nil && s.Rotation == nil && s.Machines[machine] != nil && s.Machines[machine].Managed
}
