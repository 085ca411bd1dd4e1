package approval

import (
	"slices"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
)

// Approved returns the approved machines. The cluster is optional.
func Approved(fleet *schema.Fleet, cluster string) []*schema.TalosMachine {
	return slices.DeleteFunc(slices.Clone(fleet.Machines), func(m *schema.TalosMachine) bool {
		return !m.Spec.Approved || cluster != "" && m.Spec.ClusterRef.Name != cluster
	})
}

// Outdated reports whether an approved machine is in maintenance mode with another fingerprint than
// the approved one, as after a wipe or a removal.
func Outdated(m *schema.TalosMachine, seen talos.Observation) bool {
	inMaintenance := seen.Mode == talos.ModeMaintenance && talos.SameUUID(m.Spec.UUID, seen.UUID)
	return inMaintenance && seen.Fingerprint != "" && seen.Fingerprint != m.Spec.Fingerprint
}
