package admit

import (
	"ichor.maesh.dev/reconcile/internal/engine/core"
	"ichor.maesh.dev/reconcile/internal/engine/steps"
	"ichor.maesh.dev/statefile"
)

// Installing a newer Ichor reboots no machine, even if its rules would end a wait.

// checkLeftWaiting leaves a reboot that an earlier release has held back to an operator.
func checkLeftWaiting(d *steps.Decision, r Request) Verdict {
	memory := d.Next.Machines[r.Machine]
	if memory == nil || memory.LeftWaiting == "" {
		return Verdict{}
	}
	return waitf("an earlier release of Ichor has held the reboot of %s back", r.Machine).With(rebootingOperation(r).When("to continue"))
}

// TrackLeftWaiting ends that wait when the earlier release would have. It must run before the boot ID is recorded.
func TrackLeftWaiting(d *steps.Decision, name string, seen core.Seen) {
	memory := d.Next.Machines[name]
	if seen.BootID != "" && seen.BootID != memory.BootID {
		memory.LeftWaiting = ""
	}
	if memory.LeftWaiting != statefile.ForMember {
		return
	}
	allJoined, _ := d.Etcd.Intact(d.Wanted)
	needsNothing := seen.Config.Wanted != "" && seen.Config.Wanted == seen.Config.Active && memory.Upgrade == nil
	if allJoined || needsNothing || core.NeedsRepair(d.In, d.Next, name) {
		memory.LeftWaiting = ""
	}
}
