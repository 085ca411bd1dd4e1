package plan

import (
	"cmp"
	"slices"
	"strings"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/installation"
)

// assumeRecovery lets the new control planes of an offline plan take over etcd, if they have replaced all
// the old ones. Otherwise those would count against the cap. byUUID has the assumed observations.
func (c *clusterPlan) assumeRecovery(in *core.Input, byUUID map[string]core.Seen) {
	successors := recreatedControlPlanes(c.before.cluster.Machines, c.after.cluster.Machines)
	if len(successors) == 0 {
		return
	}
	for old, m := range successors {
		rendered, err := c.after.compare.Render(m, nil, true)
		if err != nil {
			continue // The machine's outcome reports it.
		}
		seen := byUUID[strings.ToLower(old.Spec.UUID)]
		seen.UUID = m.Spec.UUID
		seen.Hostname = cmp.Or(m.Spec.Hostname, seen.Hostname)
		seen.Active = rendered.Config
		seen.Persistent = rendered.Config
		seen.TalosVersion = rendered.Installer.Version
		seen.Installation = installation.Assumed(rendered.Installer)
		byUUID[strings.ToLower(m.Spec.UUID)] = seen
		delete(in.Seen, old.Metadata.Name)
	}
	c.note("every control plane has a new UUID; this plan assumes that they already run etcd; if their disks are new, run 'ichor restore --recover-cluster' first")
}

// recreatedControlPlanes maps each approved control plane to the new machine at its address. It returns nil unless all have one.
func recreatedControlPlanes(before, after []*schema.TalosMachine) map[*schema.TalosMachine]*schema.TalosMachine {
	successors := map[*schema.TalosMachine]*schema.TalosMachine{}
	for _, old := range before {
		if !approvedControlPlane(old) {
			continue
		}
		if slices.ContainsFunc(after, func(m *schema.TalosMachine) bool { return strings.EqualFold(m.Spec.UUID, old.Spec.UUID) }) {
			return nil
		}
		n := slices.IndexFunc(after, func(m *schema.TalosMachine) bool { return m.Spec.Endpoint == old.Spec.Endpoint })
		if n < 0 || !approvedControlPlane(after[n]) {
			return nil
		}
		successors[old] = after[n]
	}
	return successors
}

func approvedControlPlane(m *schema.TalosMachine) bool {
	return m.Spec.Approved && m.Spec.Role == schema.RoleControlPlane
}
