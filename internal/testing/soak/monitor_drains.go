package soak

import (
	"slices"

	"ichor.maesh.dev/internal/testing/model"
	"ichor.maesh.dev/statefile"
)

// mostFailedDrains is the number that docs/repair.md#a-drain-is-blocked promises.
const mostFailedDrains = 3

// drains is what the rules remember of the drains that Ichor starts on a machine without a signature.
type drains struct {
	// evicting is set from an eviction until that drain has emptied the machine or is reported as failed.
	evicting bool
	failed   int
	// requested is set from a signed retry until the next failure.
	requested bool
	// boot and settings are those with which the drains have failed.
	boot     int
	settings string
}

// checkAttempts enforces that pods are not evicted again after three failed drains, unless a person asks.
func (v *clusterReports) checkAttempts(m *model.Machine, t *track) {
	if t.drains.boot != m.Boot || t.drains.settings != v.applied.drain {
		t.drains = drains{boot: m.Boot, settings: v.applied.drain}
	}
	if !t.drains.evicting && t.drains.failed > 0 {
		v.checked["repeated drain"]++
	}
	if !t.drains.evicting && t.drains.failed >= mostFailedDrains && !t.drains.requested {
		v.violate(ruleDrain, "drain: the pods of %s/%s are evicted after %d failed drains, and nobody has asked for that", v.c.Name, m.Name, t.drains.failed)
	}
	t.drains.evicting = true
}

// drainIsSigned reports whether an operation is running on a machine. Its drain can inherit the cordon of a rollout.
func (v *clusterReports) drainIsSigned(m *model.Machine) bool {
	return slices.ContainsFunc(v.w.stateOf(v.c.Name).Operations, func(op *statefile.OperationState) bool {
		return op.Target == m.Name && op.Phase == statefile.OperationRunning && op.Evacuation != nil
	})
}

// followDrains counts the drains that a state reports as failed. The count ends once a machine is
// empty, or has everything that could need a reboot.
func (v *clusterReports) followDrains(s *statefile.State) {
	for _, m := range v.c.Machines {
		t, said := v.track(m), s.Machines[m.Name]
		if said == nil {
			continue
		}
		emptied := cordonedByIchor(m) && !m.HasPods() && m.Node.Attached == ""
		inSync := said.Ready.Reason == "Ready" && said.Upgrade == nil
		switch {
		case emptied, inSync:
			t.drains = drains{}
		case said.Ready.Reason == "DrainFailed" && t.drains.evicting:
			t.drains.evicting = false
			t.drains.requested = false
			t.drains.failed++
		}
	}
}

// followRetries lets each signed retry permit one more drain of its machine, and one more attempt of
// the configs that have failed.
func (v *clusterReports) followRetries(s *statefile.State) {
	for _, op := range s.Operations {
		m := v.c.Machine(op.Target)
		if m == nil || op.Action != "retry" || op.Phase != statefile.OperationCompleted || v.retries[op.Digest] {
			continue
		}
		if v.retries == nil {
			v.retries = map[string]bool{}
		}
		v.retries[op.Digest] = true
		v.checked["retry"]++
		v.track(m).drains.requested = true
		v.failures = nil
	}
}
