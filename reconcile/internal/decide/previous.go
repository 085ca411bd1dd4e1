package decide

import (
	"ichor.maesh.dev/reconcile/internal/admit"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
)

// trackPreviousSettings remembers the config that each machine leaves, so that a later revert is known to be a return.
// A return records nothing, so committing the reverted change again is an ordinary change.
func trackPreviousSettings(d *steps.Decision) {
	for name, memory := range d.Next.Machines {
		view := d.In.Seen[name].Config
		settled := view.Active == view.Wanted && core.FlightOf(d.Next, name).Machine() == ""
		isBack := settled && view.ActiveSettings == memory.PreviousSettings
		if isBack || memory.Removed || d.In.Observes() {
			memory.PreviousSettings = ""
		}
	}
	for _, a := range d.Plan.Actions {
		memory, view := d.Next.Machines[a.Machine], d.In.Seen[a.Machine].Config
		switch a.Kind {
		case core.ActInstall, core.ActLegacyUpgrade:
			memory.PreviousSettings = "" // The new image may not work with that config.
		case core.ActTry, core.ActStage:
			changes := view.WantedSettings != view.ActiveSettings && !admit.Returns(d, a.Machine)
			if changes && !core.RecordedDown(d.Next, a.Machine) {
				memory.PreviousSettings = view.ActiveSettings
			}
		}
	}
}
