package preflight

import (
	"context"
	"fmt"
	"strings"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/reconcile/setup"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/validate/reuse"
)

// removedMachines returns the machines that the state records as removed. If it cannot be read,
// which the state and identity checks report, all machines are checked as members.
func (c *checker) removedMachines(ctx context.Context, cluster string, bundle *secretbundle.Bundle) map[string]bool {
	if bundle == nil || c.stateLocation == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	sealer, err := setup.Sealer(bundle)
	if err != nil {
		return nil
	}
	store, err := c.OpenState(ctx)
	if err != nil {
		return nil
	}
	defer store.Close()
	state, err := access.LoadState(ctx, store, cluster, sealer)
	if err != nil {
		return nil
	}
	removed := map[string]bool{}
	for _, m := range c.fleet.MachinesOf(cluster) {
		name := m.Metadata.Name
		removed[name] = reuse.StillRemoved(state.Machines[name], m)
	}
	return removed
}

// checkRemovedNode never fails, because the agent needs nothing from a removed machine.
func checkRemovedNode(m *schema.TalosMachine, seen talos.Observation) Result {
	name := m.Metadata.Name
	if seen.Mode == talos.ModeConfigured && strings.EqualFold(seen.UUID, m.Spec.UUID) {
		return warned(name+" was removed, but runs again with its old config", fmt.Sprintf("run 'ichor node reclaim %s --cluster %s'", name, m.Spec.ClusterRef.Name))
	}
	return skipped(fmt.Sprintf("%s was removed; delete %s once its disk is wiped or destroyed", name, m.Source.File))
}
