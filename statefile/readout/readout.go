package readout

import (
	"slices"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/internal/key"
)

// Of returns a Ready condition.
func Of(r clusterstate.Readiness) clusterstate.Condition { return r.Read(key.Key{}) }

// All returns a machine's other conditions. The caller must not change them.
func All(cs clusterstate.Conditions) []clusterstate.Condition { return slices.Clip(cs.Read(key.Key{})) }

// Find returns a copy of a machine's condition of a type, or nil.
func Find(m *clusterstate.MachineState, kind string) *clusterstate.Condition {
	for _, c := range All(m.Conditions) {
		if c.Type == kind {
			return new(c)
		}
	}
	return nil
}
