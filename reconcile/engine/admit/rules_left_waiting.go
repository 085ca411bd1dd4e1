package admit

import (
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Installing a newer Ichor reboots no machine, even if its rules would end a wait.

// checkLeftWaiting leaves a reboot that an earlier release has held back to an operator.
func checkLeftWaiting(d *steps.Decision, r Request) Verdict {
	memory := d.Next.Machines[r.Machine]
	if memory == nil || memory.LeftWaiting == "" {
		return Verdict{}
	}
	if memory.LeftWaiting == clusterstate.ForFreeze {
		return Verdict{} // The rules of the freeze hold that reboot.
	}
	return waitf("an earlier release of Ichor has held the reboot of %s back", r.Machine).With(rebootingOperation(r).When("to continue"))
}

// TrackLeftForFreeze marks the reboots that an earlier release has held back for the current freeze, until that ends.
// It must run before the freeze is recorded.
func TrackLeftForFreeze(d *steps.Decision) {
	frozen := d.In.Frozen(d.Next)
	for name, memory := range d.Next.Machines {
		if memory.LeftWaiting == "" && d.Next.HeldForUnrecordedFreeze(name) {
			memory.LeftWaiting = clusterstate.ForFreeze
		}
		view := d.In.Seen[name].Config
		compared := view.Wanted != "" && view.Active != ""
		sameRevert := !compared || view.Wanted == memory.Withheld && Returns(d, name)
		if memory.LeftWaiting == clusterstate.ForFreeze && (!frozen || !sameRevert) {
			memory.LeftWaiting = ""
		}
	}
}

// TrackLeftWaiting ends that wait when the earlier release would have. It must run before the boot ID is recorded.
func TrackLeftWaiting(d *steps.Decision, name string, seen core.Seen) {
	memory := d.Next.Machines[name]
	if seen.BootID != "" && seen.BootID != memory.BootID {
		memory.LeftWaiting = ""
	}
	if memory.LeftWaiting != clusterstate.ForMember {
		return
	}
	allJoined, _ := d.Etcd.Intact(d.Wanted)
	needsNothing := seen.Config.Wanted != "" && seen.Config.Wanted == seen.Config.Active && memory.Upgrade == nil
	if allJoined || needsNothing || core.NeedsRepair(d.In, d.Next, name) {
		memory.LeftWaiting = ""
	}
}
