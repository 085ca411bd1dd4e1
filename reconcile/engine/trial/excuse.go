package trial

import (
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/reconcile/engine/regression"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Accept ends the findings of a machine, because an operator has signed for that.
func Accept(d *steps.Decision, name string) {
	t := d.Next.Trial
	if t == nil || len(findingsOf(t, name)) == 0 || bootsAnotherConfig(d.Next, name) {
		return
	}
	writeOff(t, name)
	t.Machines[name] = &clusterstate.TrialMachine{Phase: clusterstate.MachineAccepted}
}

// Acceptable reports whether a machine has reported findings that [Accept] would end.
func Acceptable(s *clusterstate.State, name string) bool {
	if bootsAnotherConfig(s, name) {
		return false
	}
	return slices.ContainsFunc(Holding(s.Trial), func(f clusterstate.Finding) bool { return f.Machine == name && f.Phase.Reported() })
}

// bootsAnotherConfig reports whether a reboot is an attempt at a repair. That is checked like any change, so
// that a wrong fix which has skipped a gate goes no further.
func bootsAnotherConfig(s *clusterstate.State, name string) bool {
	return s.Machines[name] != nil && s.Machines[name].StagedDigest != ""
}

// dropExcused forgets what Git ignores, and the machines that are no longer managed.
func dropExcused(d *steps.Decision, t *clusterstate.Trial) {
	keepFindings(t, func(f clusterstate.Finding) bool { return !settings(d).Ignores(f.Name) })
	for name := range t.Machines {
		if d.Dismissed(name) {
			writeOff(t, name)
			delete(t.Machines, name)
		}
	}
}

func setAside(d *steps.Decision, name string) bool {
	m := d.In.Cluster.Machine(name)
	return m == nil || !d.Excluded(m).None()
}

// writeOff drops the findings of a machine. An owner whose pods fail elsewhere also loses its baseline,
// because they would be reported on another machine. It gets a new one before the next machine changes.
func writeOff(t *clusterstate.Trial, name string) {
	elsewhere := worseIn(xslices.Filter(findingsOf(t, name), func(f clusterstate.Finding) bool { return f.Symptom == clusterstate.SymptomElsewhere }))
	keepFindings(t, func(f clusterstate.Finding) bool { return f.Machine != name })
	stillWorse := worseIn(t.Findings)
	t.Baseline = xslices.Filter(t.Baseline, func(b clusterstate.OwnerBaseline) bool {
		return !elsewhere[regression.RefOf(b)] || stillWorse[regression.RefOf(b)]
	})
}
