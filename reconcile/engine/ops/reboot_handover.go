package ops

import (
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/handover"
	"ichor.maesh.dev/reconcile/engine/steps"
)

// awaitHandover is done unless a reboot would replace the last working controller manager.
func (s Situation) awaitHandover(name string) steps.Progress {
	if s.Spec.Node.SkipGates || !s.untouched() {
		return steps.Progress{}
	}
	view := s.In.Seen[name].Config
	staged := view.Persistent != "" && view.Persistent != view.Active
	if !staged || !view.ChangesManager {
		return steps.Progress{}
	}
	if refuse, wait := refuseReboot(s); refuse != diag.None || wait != diag.None {
		return steps.Progress{} // The same check holds the reboot, and reports why.
	}
	return handover.AwaitSigned(s.Decision, name, func(other string) bool { return s.In.Seen[other].Config.ChangesManager })
}
