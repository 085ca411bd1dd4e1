package converge

import (
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// TrackFailedDrains forgets a machine's failed drains once their settings have changed, or nothing is
// left to drain it for. A later change then has all its attempts.
func TrackFailedDrains(d *steps.Decision) {
	for name, memory := range d.Next.Machines {
		if memory.FailedDrain == nil {
			memory.FailedDrain = failedDrainInFlight(core.FlightOf(d.Next, name))
		}
		if memory.FailedDrain == nil {
			continue
		}
		if memory.FailedDrain.Settings != steps.DrainSettings(d.In) || !mayNeedReboot(d, name) {
			memory.FailedDrain = nil
		}
	}
}

// failedDrainInFlight decodes a count that is stored in the flight. It returns nil if there is none.
func failedDrainInFlight(f clusterstate.Flight) *clusterstate.FailedDrain {
	if r := f.Rollout; core.DrainFailed(r) {
		return &clusterstate.FailedDrain{Attempts: r.Failures, Settings: r.DrainSettings, Cause: r.Cause}
	}
	if n := f.Node; core.UpgradeDrainFailed(n) && n.DrainSettings != "" {
		failed := &clusterstate.FailedDrain{Attempts: n.Failures, Settings: n.DrainSettings}
		failed.SetCause(diag.New(n.Diagnose().Cause()))
		return failed
	}
	return nil
}

// mayNeedReboot is false only if a machine is seen to need no reboot for Git.
func mayNeedReboot(d *steps.Decision, name string) bool {
	flight := core.FlightOf(d.Next, name)
	if flight.Node != nil || core.DrainFailed(flight.Rollout) || d.Next.Machines[name].Upgrade != nil {
		return true
	}
	seen, _ := d.In.Observed(name)
	view := seen.Config
	if view.Wanted == "" || view.Active == "" {
		return true
	}
	return view.NeedsReboot && view.Wanted != view.Active || CompareConfigs(d.Next, name, view) == configStaged
}
