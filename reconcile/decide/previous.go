package decide

import (
	"ichor.maesh.dev/reconcile/engine/admit"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
)

// trackPreviousSettings remembers the config that each machine leaves, so that a later revert is known to be a return.
// A return records nothing, so committing the reverted change again is an ordinary change.
func trackPreviousSettings(d *steps.Decision) {
	endReturns(d)
	for name, memory := range d.Next.Machines {
		view := d.In.Seen[name].Config
		settled := view.Active == view.Wanted && d.Next.FlightOf(name).Machine() == ""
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
			memory.Returned = admit.Returns(d, a.Machine)
			if memory.Returned {
				memory.Conditions.Drop(core.WorkloadLossAccepted) // The change that caused it is gone.
			}
			changes := view.WantedSettings != view.ActiveSettings && !memory.Returned
			if changes && !core.RecordedDown(d.Next, a.Machine) {
				memory.PreviousSettings = view.ActiveSettings
			}
		}
	}
}

// endReturns forgets which machines have returned once none is seen to follow them. One that is down
// keeps its mark, because the others may only be out of sight.
func endReturns(d *steps.Decision) {
	for _, m := range d.In.Cluster.Machines {
		if admit.Returns(d, m.Metadata.Name) {
			return
		}
	}
	for name, memory := range d.Next.Machines {
		if !core.RecordedDown(d.Next, name) {
			memory.Returned = false
		}
	}
}
