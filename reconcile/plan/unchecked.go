package plan

import (
	"slices"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
	"ichor.maesh.dev/talos/render"
)

// noteRegistryTest says that the workload check pulls an image, which a user may not expect.
func (c *clusterPlan) noteRegistryTest(in core.Input) {
	if !in.Cluster.Object.Spec.Rollout.Workloads.On() {
		return
	}
	if slices.ContainsFunc(c.out.Machines, func(m Machine) bool { return m.Diff != "" && in.Seen[m.Name].Config.Registries != "" }) {
		c.note("the first machine that uses a changed registry pulls an image to test it")
	}
}

// noteUntestedTime says that a change of the time or network settings is not tested against NTS.
func (c *clusterPlan) noteUntestedTime(in core.Input) {
	for _, m := range in.Cluster.Machines {
		seen := in.Seen[m.Metadata.Name]
		if !seen.Config.ChangesTime && !seen.Config.ChangesAddresses {
			continue
		}
		wanted, err := c.after.compare.Desired(m, seen.Observation)
		if err == nil && mayUseNTS(wanted) {
			c.note("the time is tested only without NTS, which Talos uses from v1.14 without a time server; NTS also needs TCP port 4460")
			return
		}
	}
}

func mayUseNTS(r *render.Rendered) bool {
	byDefault := talosrelease.AtLeast(r.Installer.Version, "v1.14")
	clock := r.Config.NetworkTimeSyncConfig()
	if clock == nil {
		return byDefault
	}
	if clock.Disabled() || clock.BootTimeout() > 0 {
		return false
	}
	return clock.UseNTS() || byDefault && len(clock.Servers()) == 0
}
