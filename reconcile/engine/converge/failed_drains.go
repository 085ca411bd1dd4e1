package converge

import (
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
)

// TrackFailedDrains forgets a machine's failed drains once their settings have changed, or nothing is
// left to drain it for. A later change then has all its attempts.
func TrackFailedDrains(d *steps.Decision) {
	for name, memory := range d.Next.Machines {
		if memory.FailedDrain == nil {
			continue
		}
		if memory.FailedDrain.Settings != steps.DrainSettings(d.In) || !mayNeedReboot(d, name) {
			memory.FailedDrain = nil
		}
	}
}

// mayNeedReboot is false only if a machine is seen to need no reboot for Git.
func mayNeedReboot(d *steps.Decision, name string) bool {
	flight := d.Next.FlightOf(name)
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
