package admit

import (
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/reconcile/internal/trial"
)

// Returns reports whether a machine is to take a config that it has already run on its present Talos image.
// Ichor may be rolling it back, or Git may have reverted a change, even one that had succeeded.
func Returns(d *steps.Decision, name string) bool {
	if core.FlightOf(d.Next, name).Rollback != nil {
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

// checkReturns lets a return go before the next step of an upgrade.
func checkReturns(d *steps.Decision, _ Request) Verdict {
	if d.NextReturn != "" {
		return waitf("%s first returns to its previous config", d.NextReturn)
	}
	return Verdict{}
}
