package converge

import (
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/exclusion"
)

// TrackExclusions ends the exclusion of each machine that may no longer have its old etcd data.
func TrackExclusions(d *steps.Decision) {
	for name, memory := range d.Next.Machines {
		if !exclusion.Recorded(memory) {
			continue
		}
		seen, _ := d.In.Observed(name)
		joined := !d.Etcd.SplitUndecided() && d.Etcd.Has(seen.Etcd.MemberID)
		if joined || !core.StillExcluded(d.In, memory, seen) {
			exclusion.Clear(memory)
		}
	}
}

// StaleSideRemedies returns the ways to end a split that touch only its stale side. The wipe of one
// machine is enough, and the status of each other machine then has its own remedy.
func StaleSideRemedies(d *steps.Decision) []remedy.Remedy {
	powerOff := remedy.Do("power off %s", plural.List(d.Etcd.Stale, 7))
	if !d.Etcd.Known || d.In.Observes() || d.Cluster.Reason == "Paused" {
		return []remedy.Remedy{powerOff}
	}
	for _, name := range d.Etcd.Stale {
		var wipe remedy.Remedy
		switch {
		case d.In.Record(name).Removed:
			wipe = remedy.Reclaim(name).As("wipe %s", name)
		case d.Eligible(name) && rejoining(d.Next, name) == nil && RefuseRejoin(d, name) == diag.None:
			wipe = remedy.Run("ichor etcd rejoin %s", name).As("wipe the %s partition of %s", d.In.Seen[name].Installation.EtcdPartition(), name)
		default:
			continue
		}
		if len(core.StaleSurplus(d.In, d.Etcd, name)) == 0 {
			return []remedy.Remedy{wipe, powerOff.When("to keep their disks")}
		}
	}
	return []remedy.Remedy{powerOff}
}
