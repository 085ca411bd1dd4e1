package soak

import (
	"slices"
	"time"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/model"
)

// mostFailedDrains is the number that docs/repair.md#a-drain-is-blocked promises.
const mostFailedDrains = 3

// drains is what the rules remember of the drains that Ichor starts on a machine without a signature.
// A drain lasts from the first eviction to the uncordon, whatever Ichor reports about it.
type drains struct {
	evicting bool
	// inWave is whether another machine was cordoned at the last eviction.
	inWave bool
	// unfinished counts the drains that have ended since the machine was last empty.
	unfinished int
	// permitted is the number of drains that signed retries allow, or zero.
	permitted int
	// boot and settings are those with which the drains have started.
	boot     int
	settings string
}

// checkAttempts enforces that pods are not evicted again after three unfinished drains, unless a person asks.
func (v *clusterReports) checkAttempts(m *model.Machine, t *track) {
	if t.drains.boot != m.Boot || t.drains.settings != v.applied.drain {
		t.drains = drains{boot: m.Boot, settings: v.applied.drain}
	}
	t.drains.inWave = slices.ContainsFunc(v.c.Machines, func(other *model.Machine) bool { return other != m && cordonedUnsigned(other) })
	if t.drains.evicting {
		return
	}
	t.drains.evicting = true
	if t.drains.unfinished > 0 {
		v.checked["repeated drain"]++
	}
	if t.drains.unfinished >= max(mostFailedDrains, t.drains.permitted) {
		v.violate(ruleDrain, "drain: the pods of %s/%s are evicted after %d unfinished drains, and nobody has asked for that", v.c.Name, m.Name, t.drains.unfinished)
	}
}

// endDrain counts a drain at its uncordon. One that gives way to the user's policy or to its wave uses no attempt.
func (v *clusterReports) endDrain(m *model.Machine, t *track) {
	if !t.drains.evicting {
		return
	}
	t.drains.evicting = false
	forbidden := v.applied.holds(v.c.Name, m.Name) || v.applied.manual || v.applied.frozen(time.Now())
	if !forbidden && !t.drains.inWave {
		t.drains.unfinished++
	}
}

// drainIsSigned reports whether an operation is running on a machine. Its drain can inherit the cordon of a rollout.
func (v *clusterReports) drainIsSigned(m *model.Machine) bool {
	return slices.ContainsFunc(v.w.stateOf(v.c.Name).Operations, func(op *clusterstate.OperationState) bool {
		return op.Target == m.Name && op.Phase == clusterstate.OperationRunning && op.Evacuation != nil
	})
}

// forgetDrains ends the count once a machine is empty, or has everything that could need a reboot.
func (v *clusterReports) forgetDrains(s *clusterstate.State) {
	for _, m := range v.c.Machines {
		said := s.Machines[m.Name]
		emptied := cordonedByIchor(m) && !m.HasPods() && m.Node.Attached == "" && m.Node.BarePod == ""
		inSync := said != nil && readout.Of(said.Ready).Reason == "Ready" && said.Upgrade == nil
		if emptied || inSync {
			v.track(m).drains = drains{}
		}
	}
}

// followRetries lets each signed retry permit one more drain of its machine. If a config was rejected
// there, the retry covers every machine on which it has failed, because each of them holds the rollout.
func (v *clusterReports) followRetries(s *clusterstate.State) {
	for _, op := range s.Operations {
		m := v.c.Machine(op.Target)
		if m == nil || op.Action != "retry" || op.Phase != clusterstate.OperationCompleted || v.retries[op.Digest] {
			continue
		}
		if v.retries == nil {
			v.retries = map[string]bool{}
		}
		v.retries[op.Digest] = true
		v.checked["retry"]++
		t := v.track(m)
		t.drains.permitted = t.drains.unfinished + 1
		if t.drains.evicting { // The failed drain still awaits its uncordon.
			t.drains.permitted++
		}
		if t.rejected {
			v.failures = nil
		}
	}
}
