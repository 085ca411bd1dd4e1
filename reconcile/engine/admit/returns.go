package admit

import (
	"slices"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/trial"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Returns reports whether a machine is to take a config that it has already run on its present Talos image.
// Ichor may be rolling it back, or Git may have reverted a change, even one that had succeeded.
func Returns(d *steps.Decision, name string) bool {
	if d.Next.FlightOf(name).Rollback != nil {
		return true
	}
	view := d.In.Seen[name].Config
	if view.Active == "" || view.Wanted == "" || view.WantedSettings == view.ActiveSettings {
		return false
	}
	if memory := d.Next.Machines[name]; memory != nil && memory.PreviousSettings != "" && memory.PreviousSettings == view.WantedSettings {
		return true
	}
	// The workload check remembers the config from before all the commits that it is checking.
	return trial.Reverts(d, name) && !trial.SentImage(d.Next.Trial, name)
}

// downAfterReturn reports whether another worker has returned and is down. The old config may no longer work.
func downAfterReturn(d *steps.Decision, name string) bool {
	return slices.ContainsFunc(d.Workers().Down, func(other string) bool { return other != name && d.Next.Machines[other].Returned })
}

// passesReboot reports whether a machine would change without a reboot while the rollout awaits that of another.
func passesReboot(d *steps.Decision, name string) bool {
	rebooting := core.FindRollout(d.Next, func(r *clusterstate.RolloutState) bool {
		return r.Machine != name && r.Phase == clusterstate.PhaseReboot
	})
	return rebooting != nil && !d.In.Seen[name].Config.NeedsReboot
}

// checkReturns lets a return go before the next step of an upgrade.
func checkReturns(d *steps.Decision, _ Request) Verdict {
	if d.NextReturn != "" {
		return waitf("%s first returns to its previous config", d.NextReturn)
	}
	return Verdict{}
}
