package admit

import (
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/trial"
	"ichor.maesh.dev/statefile/clusterstate"
)

// checkFreeze keeps a change from starting during a freeze. A failing machine is no exception,
// because Ichor cannot tell its repair from any other commit.
func checkFreeze(d *steps.Decision, r Request) Verdict {
	freeze := d.In.FreezeWait(d.Next)
	if freeze == diag.None || passesFreeze(d, r) {
		return Verdict{}
	}
	return waitf("it waits for %s", freeze)
}

func passesFreeze(d *steps.Decision, r Request) bool {
	if partOf(r.Step) != clusterstate.PartConfig || !d.In.Seen[r.Machine].Config.NeedsReboot {
		return !bringsChange(d, r)
	}
	return RebootsInFreeze(d, r.Machine)
}

// bringsChange reports whether a step gives a machine in service something that it has not had before.
func bringsChange(d *steps.Decision, r Request) bool {
	if r.Machine == "" {
		return true
	}
	if isNew(d, r.Machine) {
		return false
	}
	if partOf(r.Step) == clusterstate.PartNode {
		return !trial.RevertsNode(d, r.Machine)
	}
	view, memory := d.In.Seen[r.Machine].Config, d.Next.Machines[r.Machine]
	if view.BareSame {
		return false // Only Ichor's own mark is missing.
	}
	undoesManualChange := view.Wanted == memory.ConfigDigest
	return !undoesManualChange && !Returns(d, r.Machine)
}

// isNew reports whether Ichor has installed a machine that has yet to become Ready.
func isNew(d *steps.Decision, name string) bool {
	memory := d.Next.Machines[name]
	return memory.ConfigSentTo != "" && memory.LastReconciled.IsZero()
}

// RebootsInFreeze reports whether a machine may reboot for its config during a freeze.
func RebootsInFreeze(d *steps.Decision, name string) bool {
	if isNew(d, name) || d.Next.FlightOf(name).Rollback != nil {
		return true
	}
	return Returns(d, name) && d.Next.Machines[name].RebootHold != clusterstate.HoldForFreeze
}

// CalendarWait is [core.Input.CalendarWait] for the reboot that a machine's config needs.
func CalendarWait(d *steps.Decision, name string) (preposition string, what diag.Message) {
	if RebootsInFreeze(d, name) {
		return d.In.WindowWait(d.Next)
	}
	return d.In.CalendarWait(d.Next)
}
