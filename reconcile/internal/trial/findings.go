package trial

import (
	"cmp"
	"slices"

	"ichor.maesh.dev/internal/workload"
	"ichor.maesh.dev/internal/xslices"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/regression"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/statefile"
)

// findingKey identifies a finding across comparisons. A failure elsewhere has no machine.
type findingKey struct {
	subject workload.Ref
	machine string
}

func keyOf(f statefile.Finding) findingKey {
	if f.Symptom == statefile.SymptomElsewhere {
		return findingKey{subject: subjectOf(f)}
	}
	return findingKey{subjectOf(f), f.Machine}
}

// carryOver returns the current findings, with the history of those that the record already has.
func carryOver(d *steps.Decision, t *statefile.Trial, scene regression.Scene, current []statefile.Finding) (next []statefile.Finding) {
	fresh := map[findingKey]statefile.Finding{}
	for _, f := range slices.Backward(current) {
		fresh[keyOf(f)] = f
	}
	ended := map[workload.Ref]statefile.Finding{}
	for _, f := range t.Findings {
		if len(f.Pods) > 0 && !f.Phase.Reported() {
			node, _ := core.NodeOf(d.In, f.Machine)
			f.Pods = xslices.Filter(f.Pods, func(pod string) bool { return !scene.Recovered(node.Name, subjectOf(f), pod) })
			if len(f.Pods) == 0 {
				continue // Other pods that fail now have their own timeout.
			}
		}
		now, persists := fresh[keyOf(f)]
		if !persists {
			ended[subjectOf(f)] = f
			continue
		}
		delete(fresh, keyOf(f))
		f.Symptom = now.Symptom
		f.On = now.On
		f.Message = now.Message
		next = append(next, f)
	}
	room := maxFindings - len(Holding(&statefile.Trial{Findings: next}))
	for _, f := range current {
		if _, isNew := fresh[keyOf(f)]; !isNew || room <= 0 {
			continue
		}
		delete(fresh, keyOf(f))
		f.Machine = cmp.Or(f.Machine, ended[subjectOf(f)].Machine, lastChanged(t))
		if f.Machine == "" {
			continue
		}
		f = open(d, t, f)
		if moved, found := ended[subjectOf(f)]; found {
			f = inherit(f, moved)
		}
		if t.Phase == statefile.TrialClosed && !f.Phase.Reported() {
			continue // No change is being checked.
		}
		next = append(next, f)
		room--
	}
	return next
}

// inherit keeps a pod that moves from one failure to the next from gaining time. A report does not
// follow it to another machine, where it may be starting.
func inherit(f, moved statefile.Finding) statefile.Finding {
	if f.Machine == moved.Machine {
		f.Parts = slices.Clone(moved.Parts)
		f.Amended = moved.Amended
	} else if moved.Phase.Reported() {
		return f
	}
	f.Phase = moved.Phase
	f.Since = moved.Since
	f.Commit = moved.Commit
	return f
}

// lastChanged returns the machine that answers for a failure elsewhere, or "" if none has a change.
func lastChanged(t *statefile.Trial) string {
	if m := t.Machines[t.Last]; m != nil && m.Phase != statefile.MachineAccepted {
		return t.Last
	}
	last := ""
	for name, m := range t.Machines {
		if len(m.Parts) > 0 {
			last = max(last, name)
		}
	}
	return last
}

// open completes a new finding.
func open(d *steps.Decision, t *statefile.Trial, f statefile.Finding) statefile.Finding {
	f.Phase = statefile.FindingOpen
	f.Since = d.In.Timestamp()
	f.Commit = t.Commit
	if f.Symptom != statefile.SymptomElsewhere && t.Sync == statefile.SyncNone {
		f.Commit = t.Machines[f.Machine].Commit
	}
	for _, earlier := range t.Findings {
		if subjectOf(earlier) == subjectOf(f) && earlier.Phase != statefile.FindingOutlasted {
			f.Commit = earlier.Commit // The workload was damaged before the latest part.
			break
		}
	}
	f.Parts = slices.Clone(t.Machines[f.Machine].Parts)
	followReverts(d, &f)
	// Where many pods flap, each would otherwise extend the wait for the previous one.
	waitedLong := len(Holding(t)) > 0 && Age(d, t.Since) >= d.In.Timing.Patience
	if waitedLong && t.Phase != statefile.TrialWorking && f.Kind != workload.Machine {
		f.Phase = statefile.FindingNoticed
	}
	return f
}

func factsOf(d *steps.Decision, t *statefile.Trial, f statefile.Finding) findingFacts {
	return findingFacts{
		persists:         Age(d, f.Since) >= d.In.Timing.Patience,
		overdue:          overdue(d, t, f),
		reverted:         reverted(f),
		awaitsCorrection: awaitsAnyCorrection(t, f.Machine),
	}
}

func overdue(d *steps.Decision, t *statefile.Trial, f statefile.Finding) bool {
	if t.Phase == statefile.TrialWorking || d.Next.Lock != nil {
		return false
	}
	if f.Kind == workload.Machine && d.In.Stabilizing(f.Machine) {
		return false
	}
	if f.Kind == workload.Registry && d.In.TimeAsWriter(d.Next) < d.In.Timing.Quiet {
		return false // This process has only just repeated the pull.
	}
	if d.In.TimeAsWriter(d.Next) < min(d.In.Timing.Patience, settings(d).Limit()) {
		return false // A pod may have recovered and failed again while no process watched.
	}
	return min(Age(d, f.Since), Age(d, t.Since)) >= settings(d).Limit()
}
