package trial

import (
	"cmp"
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/kube/workload"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/regression"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// findingKey identifies a finding across comparisons.
type findingKey struct {
	subject workload.Ref
	// machine is where it is seen, or "" for pods that have no Node.
	machine string
}

func keyOf(f clusterstate.Finding) findingKey {
	if f.Symptom != clusterstate.SymptomElsewhere {
		return findingKey{subjectOf(f), f.Machine}
	}
	if len(f.On) > 0 {
		return findingKey{subjectOf(f), f.On[0]}
	}
	return findingKey{subject: subjectOf(f)}
}

// carryOver returns the current findings, with the history of those that the record already has.
func carryOver(d *steps.Decision, t *clusterstate.Trial, scene regression.Scene, current []clusterstate.Finding) (next []clusterstate.Finding) {
	fresh := map[findingKey]clusterstate.Finding{}
	for _, f := range slices.Backward(current) {
		fresh[keyOf(f)] = f
	}
	ended := map[workload.Ref]clusterstate.Finding{}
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
			noteVanished(d, t, scene, f)
			continue
		}
		delete(fresh, keyOf(f))
		next = append(next, update(d, t, f, now))
	}
	room := maxFindings - len(Holding(&clusterstate.Trial{Findings: next}))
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
		if t.Phase == clusterstate.TrialClosed && !f.Phase.Reported() {
			continue // No change is being checked.
		}
		next = append(next, f)
		room--
	}
	return next
}

// update returns a finding with what the latest comparison says about it.
func update(d *steps.Decision, t *clusterstate.Trial, f, now clusterstate.Finding) clusterstate.Finding {
	if !now.Unobserved {
		if returnsFromOutage(t, f) {
			f.Since = d.In.Timestamp() // Its pods need time to start.
		}
		f.Parts = suspectedParts(t, f)
	}
	if f.Symptom == clusterstate.SymptomElsewhere && now.Symptom != clusterstate.SymptomElsewhere {
		f.Machine = now.Machine // The machine on which the pods fail has been changed.
		f.Parts = slices.Clone(t.Machines[f.Machine].Parts)
	}
	f.Symptom = now.Symptom
	f.On = now.On
	f.Message = now.Message
	f.Unobserved = now.Unobserved
	f.Starting = now.Starting
	f.Refused = now.Refused
	return f
}

// returnsFromOutage reports whether an unreported finding that is visible again was hidden by anything
// but Ichor's own work. That work restarts the timeouts only if it is an interruption.
func returnsFromOutage(t *clusterstate.Trial, f clusterstate.Finding) bool {
	return f.Unobserved && !f.Phase.Reported() && t.Phase != clusterstate.TrialWorking
}

// suspectedParts adds the parts that a machine has got before its finding was reported. The pods may
// only have been starting then, so a revert of the earlier parts does not clear the later ones.
func suspectedParts(t *clusterstate.Trial, f clusterstate.Finding) []clusterstate.Part {
	if f.Phase.Reported() || f.Symptom == clusterstate.SymptomElsewhere {
		return f.Parts
	}
	later := xslices.Filter(t.Machines[f.Machine].Parts, func(sent clusterstate.Part) bool {
		return !slices.ContainsFunc(f.Parts, func(p clusterstate.Part) bool { return nameOf(p) == nameOf(sent) })
	})
	return append(f.Parts, later...)
}

// inherit keeps a pod that moves from one failure to the next from gaining time. A report does not follow it to
// another machine, where it may be starting. Nor does its time count on an unchanged one, which a hold protects.
func inherit(f, moved clusterstate.Finding) clusterstate.Finding {
	if len(f.On) > 0 {
		return f
	}
	if f.Machine == moved.Machine {
		f.Parts = slices.Clone(moved.Parts)
		f.Edits = moved.Edits
	} else if moved.Phase.Reported() {
		return f
	}
	f.Phase = moved.Phase
	f.Since = moved.Since
	return f
}

// lastChanged returns the machine whose status shows a failure elsewhere, or "" if none has a change.
func lastChanged(t *clusterstate.Trial) string {
	if m := t.Machines[t.Last]; m != nil && m.Phase != clusterstate.MachineAccepted {
		return t.Last
	}
	last := ""
	for name, m := range t.Machines {
		if len(m.Parts) > 0 && m.Phase != clusterstate.MachineAccepted {
			last = max(last, name)
		}
	}
	return last
}

// open completes a new finding.
func open(d *steps.Decision, t *clusterstate.Trial, f clusterstate.Finding) clusterstate.Finding {
	f.Phase = clusterstate.FindingOpen
	f.Since = d.In.Timestamp()
	f.Commit = commitOfNew(t, f)
	f.Parts = slices.Clone(t.Machines[f.Machine].Parts)
	f.Edits = editsOfNew(t, f)
	followReverts(d, &f)
	// Where many pods flap, each would otherwise extend the wait for the previous one.
	waitedLong := len(Holding(t)) > 0 && Age(d, t.Since) >= d.In.Timing.Patience
	if waitedLong && t.Phase != clusterstate.TrialWorking && mayFlap(f) {
		f.Phase = clusterstate.FindingNoticed
	}
	return f
}

// mayFlap is false for a machine that is down, for pods that Kubernetes refuses to create, and for Ichor's own checks.
func mayFlap(f clusterstate.Finding) bool {
	return f.Kind != workload.Machine && f.Kind != workload.Check && !f.Refused
}

// commitOfNew returns the commit that a new finding holds. That is the latest one, unless the workload was
// worse before it. Pods that worked on a machine until it got the latest commit are a new failure all the same.
func commitOfNew(t *clusterstate.Trial, f clusterstate.Finding) string {
	m := t.Machines[f.Machine]
	worked := slices.ContainsFunc(m.Before, func(w clusterstate.Workload) bool { return refOf(w) == subjectOf(f) })
	if f.Symptom != clusterstate.SymptomElsewhere && m.Commit == t.Commit && worked {
		return t.Commit
	}
	for _, earlier := range t.Findings {
		if subjectOf(earlier) == subjectOf(f) && earlier.Phase != clusterstate.FindingOutlasted {
			return earlier.Commit
		}
	}
	return t.Commit
}

// editsOfNew returns the settings that a new finding holds. Those of a commit after the held one are no suspects.
func editsOfNew(t *clusterstate.Trial, f clusterstate.Finding) []clusterstate.Edit {
	if f.Commit == t.Commit {
		return t.Machines[f.Machine].Edits
	}
	for _, earlier := range t.Findings {
		if subjectOf(earlier) == subjectOf(f) && earlier.Commit == f.Commit {
			return earlier.Edits
		}
	}
	return nil
}

func factsOf(d *steps.Decision, t *clusterstate.Trial, f clusterstate.Finding) findingFacts {
	return findingFacts{
		persists:     Age(d, f.Since) >= d.In.Timing.Patience,
		overdue:      timeoutOf(d, t, f).Expired() && knownToFail(d, f),
		newerCommit:  hasNewerCommit(d, f),
		reverted:     reverted(f),
		awaitsRevert: lacksAny(d, f.Machine, f.Parts),
	}
}

// hasNewerCommit reports whether Git has moved on from the commit with which a finding began.
func hasNewerCommit(d *steps.Decision, f clusterstate.Finding) bool {
	return f.Commit != d.In.Cluster.Commit
}

// knownToFail reports whether this process has seen enough to report a finding.
func knownToFail(d *steps.Decision, f clusterstate.Finding) bool {
	if f.Unobserved && !f.Phase.Reported() {
		return false
	}
	if f.Kind == workload.Machine && d.In.Stabilizing(f.Machine) {
		return false
	}
	if subjectOf(f) == probeSubject && f.Starting {
		return false // No probe has ended yet.
	}
	if f.Kind == workload.Registry && d.In.TimeAsWriter(d.Next) < d.In.Timing.Quiet {
		return false // This process has only just repeated the pull.
	}
	// A pod may have recovered and failed again while no process watched.
	return d.In.TimeAsWriter(d.Next) >= min(d.In.Timing.Patience, settings(d).Limit())
}
