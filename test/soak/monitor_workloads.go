package soak

import (
	"slices"
	"time"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

// hurts is what the rules about workloads remember of a machine.
type hurts struct {
	// fitSince is since when its plugins have worked while no work was under way there.
	fitSince time.Time
	// shownSince is since when it has shown the hurt that Ichor's own change gave it, or zero.
	// A machine that goes down afterwards no longer counts, because it then has its own rules.
	shownSince time.Time
	// lastHurt is the last time at which it was hurt, and held is whether the state reports a regression.
	lastHurt time.Time
	held     bool
	// hurtingVersion is the version of Talos that hurt it, until its rejected pods have run there again.
	hurtingVersion string
	// hurtUnder is the commit whose work hurt it, and accepted is whether Git has accepted that since.
	hurtUnder *declaration
	accepted  bool
}

// trackHurts records whether a change has visibly hurt a machine whose plugins worked before.
func (v *clusterReports) trackHurts(m *model.Machine, t *track) {
	hurt, observable := m.Hurt(), v.c.Served() && !v.c.ReadOnly()
	if hurt != "" {
		t.lastHurt = time.Now()
	}
	if v.c.HurtingImages[m.Version] != "" {
		t.hurtingVersion = m.Version
	} else if !m.HasOnlyRejectedPods() {
		t.hurtingVersion = ""
	}
	visible := lostPlugins[hurt] != "" && m.PluginsReady() && observable && machineSymptom(m).cause == ""
	switch {
	case !visible || v.applied == nil || !v.approved(m):
		t.shownSince = time.Time{}
	case !t.began.IsZero() && !t.fitSince.IsZero() && t.began.Sub(t.fitSince) > steady && !t.during(v.disturbed):
		t.shownSince = while(true, t.shownSince)
	}
	if t.began.IsZero() {
		t.fitSince = while(hurt == "" && m.PluginsReady() && observable, t.fitSince)
	}
}

// regressed reports whether a machine shows the condition WorkloadsRegressed.
func regressed(s *clusterstate.State, machine string) bool {
	m := s.Machines[machine]
	return m != nil && slices.ContainsFunc(readout.All(m.Conditions), func(c clusterstate.Condition) bool { return c.Type == "WorkloadsRegressed" && c.Status })
}

// checkHolds enforces that no regression is reported without a cause.
func (v *clusterReports) checkHolds(s *clusterstate.State) {
	for _, m := range v.c.Machines {
		t := v.track(m)
		held := regressed(s, m.Name)
		if held && !t.held {
			v.checked["held rollout"]++
			v.noteDisturbance()
			if !v.holdHasCause(m) {
				v.violate(ruleFalseAlarm, "needless hold: the workloads of %s/%s have regressed without a fault: %s", v.c.Name, m.Name, statetest.Message(s.Ready))
			}
		}
		t.held = held
	}
}

func (v *clusterReports) holdHasCause(held *model.Machine) bool {
	if v.track(held).hurtingVersion == held.Version && held.HasOnlyRejectedPods() {
		return true // Its image was repaired in place, which neither Git nor a pod shows.
	}
	if time.Since(v.disturbed) < steady || len(v.c.DamageSince(v.c.change.baseline)) > 0 {
		return true
	}
	if slices.ContainsFunc(v.c.Machines, (*model.Machine).HarmsNewPods) || held.StopsForwarding() {
		return true
	}
	if v.c.KeepsPodsOut() {
		return true // Before the first successful commit, no baseline shows that damage.
	}
	for _, w := range v.c.Workloads { // An earlier commit may have removed the label.
		if w.Selector != "" && w.Pending() && !slices.ContainsFunc(v.c.Machines, w.Fits) {
			return true
		}
	}
	return slices.ContainsFunc(v.c.Machines, func(m *model.Machine) bool { return time.Since(v.track(m).lastHurt) < steady })
}
