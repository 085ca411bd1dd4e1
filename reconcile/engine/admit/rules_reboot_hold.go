package admit

import (
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Installing a newer Ichor reboots no machine, even if its rules would end a wait.

// checkRebootHold leaves a reboot that is on hold to an operator.
func checkRebootHold(d *steps.Decision, r Request) Verdict {
	memory := d.Next.Machines[r.Machine]
	if memory == nil || memory.RebootHold == clusterstate.NoHold {
		return Verdict{}
	}
	if memory.RebootHold == clusterstate.HoldForFreeze {
		return Verdict{} // The rules of the freeze hold that reboot.
	}
	return waitf("the reboot of %s was on hold when Ichor was upgraded", r.Machine).With(rebootingOperation(r).When("to continue"))
}

// TrackFreezeHolds ends each hold for a freeze once that is over, or Git no longer has the revert that waited.
func TrackFreezeHolds(d *steps.Decision) {
	frozen := d.In.Frozen(d.Next)
	for name, memory := range d.Next.Machines {
		view := d.In.Seen[name].Config
		compared := view.Wanted != "" && view.Active != ""
		sameRevert := !compared || view.Wanted == memory.Withheld && Returns(d, name)
		if memory.RebootHold == clusterstate.HoldForFreeze && (!frozen || !sameRevert) {
			memory.RebootHold = clusterstate.NoHold
		}
	}
}

// TrackRebootHold ends a hold after a reboot, or once its cause is gone. It must run before the boot ID is recorded.
func TrackRebootHold(d *steps.Decision, name string, seen core.Seen) {
	memory := d.Next.Machines[name]
	if seen.BootID != "" && seen.BootID != memory.BootID {
		memory.RebootHold = clusterstate.NoHold
	}
	if memory.RebootHold != clusterstate.HoldForMember {
		return
	}
	allJoined, _ := d.Etcd.Intact(d.Wanted)
	needsNothing := seen.Config.Wanted != "" && seen.Config.Wanted == seen.Config.Active && memory.Upgrade == nil
	if allJoined || needsNothing || core.NeedsRepair(d.In, d.Next, name) {
		memory.RebootHold = clusterstate.NoHold
	}
}
