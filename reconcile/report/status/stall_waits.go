package status

import (
	"maps"
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
)

// limitedWaits returns, by machine, the waits that nobody has asked for and that no problem reports.
// If several kinds of work wait, it returns only the one that the others follow.
func limitedWaits(s *clusterstate.State, waits core.Waits) map[string]core.Verdict {
	if s.Observing || stopsAllWork(s) {
		return nil
	}
	if own := machineWaits(s, waits, func(_ string, w *reason.Wait) bool { return w.Independent }); len(own) > 0 {
		return own
	}
	if waits.Declared || holdsUpOthers(s) {
		return nil
	}
	// MachinesNotReady only counts the machines, which have their own reasons.
	if why := readout.Of(s.Ready).Reason; reason.WaitOf(why) != nil && why != "MachinesNotReady" {
		return sharedWait(awaitedMachines(s, waits), why, readout.Of(s.Ready).Message, waits)
	}
	if op := core.FindOperation(s, isOpen); op != nil {
		message := diag.Newf("operation %s: %s", op.Name, op.Message)
		if op.Phase == clusterstate.OperationPending {
			message = message.With(core.Cancel(op).When("if you no longer need it"))
		}
		return sharedWait(orControlPlanes(s, []string{op.Target}), "Operating", message, waits)
	}
	if readout.Of(s.Ready).Reason == "Transitioning" {
		return nil // The other changes follow the replacement, which unfinishedChanges has.
	}
	awaited := awaitedMachines(s, waits)
	if first := machineWaits(s, waits, func(name string, _ *reason.Wait) bool { return slices.Contains(awaited, name) }); len(first) > 0 {
		return first
	}
	return machineWaits(s, waits, func(string, *reason.Wait) bool { return true })
}

func isOpen(op *clusterstate.OperationState) bool {
	return op.Phase == clusterstate.OperationPending || op.Phase == clusterstate.OperationRunning
}

// stopsAllWork reports whether the whole cluster is stopped on purpose, or already has a problem.
func stopsAllWork(s *clusterstate.State) bool {
	why := readout.Of(s.Ready).Reason
	return why == "Paused" || why == "ShutDown" || reason.Status.Of(why).Severity >= reason.Warning
}

// holdsUpOthers reports whether changes may be waiting for something that the status already reports.
func holdsUpOthers(s *clusterstate.State) bool {
	paused := core.FindOperation(s, func(op *clusterstate.OperationState) bool { return op.Phase == clusterstate.OperationPaused })
	if paused != nil {
		return true
	}
	for _, m := range s.Machines {
		info := reason.Status.Of(readout.Of(m.Ready).Reason)
		switch {
		case m.Removed, info.Name == "Unmanaged", info.Is(reason.Waits):
		case readout.Find(m, core.ConditionDown) != nil:
			return true
		case info.Is(reason.Down): // Without the condition, the failure is excused and is no problem.
		case info.Severity >= reason.Warning, info.Name == "Paused", info.Name == "ShutDown":
			return true
		}
	}
	return false
}

// machineWaits returns the selected waits of the machines that are not already reported as down.
func machineWaits(s *clusterstate.State, waits core.Waits, selects func(machine string, w *reason.Wait) bool) map[string]core.Verdict {
	found := map[string]core.Verdict{}
	for name, m := range s.Machines {
		ready := readout.Of(m.Ready)
		wait := reason.WaitOf(ready.Reason)
		if wait != nil && selects(name, wait) && readout.Find(m, core.ConditionDown) == nil {
			maps.Copy(found, sharedWait([]string{name}, ready.Reason, ready.Message, waits))
		}
	}
	return found
}

// sharedWait gives one wait to each machine. The remedies of the message and the exits of the
// machine's refusal stay first, because they suit its case.
func sharedWait(machines []string, why string, message diag.Message, waits core.Waits) map[string]core.Verdict {
	found := map[string]core.Verdict{}
	for _, name := range machines {
		exits := remedy.Merge(waits.Refusal(name).Remedies(), reason.WaitOf(why).Remedies)
		found[name] = core.Verdict{Reason: why, Message: message.With(exits...)}
	}
	return found
}

// awaitedMachines returns the machines whose call or change is under way, or else those that are next.
func awaitedMachines(s *clusterstate.State, waits core.Waits) (names []string) {
	names = xslices.Map(s.Intents(), func(intent *clusterstate.Intent) string { return intent.Machine })
	for _, f := range s.Flights {
		if unfinished(f) {
			names = append(names, f.Machine())
		}
	}
	if len(names) == 0 {
		for _, step := range waits.Steps {
			names = append(names, step.Machine)
		}
	}
	return orControlPlanes(s, names)
}

// orControlPlanes returns the names that are machines. If there is none, the control planes stand for the cluster.
func orControlPlanes(s *clusterstate.State, names []string) []string {
	names = slices.DeleteFunc(names, func(name string) bool { return s.Machines[name] == nil })
	if len(names) > 0 {
		return names
	}
	for name, m := range s.Machines {
		why := readout.Of(m.Ready).Reason
		if m.Role == string(schema.RoleControlPlane) && !m.Removed && why != "NotApproved" && why != "Unmanaged" {
			names = append(names, name)
		}
	}
	return names
}
