package trial

import (
	"slices"

	"github.com/siderolabs/gen/xslices"

	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/statefile"
)

// One record can span several commits. A machine that has only the earlier ones is as unchanged by
// a later one as a machine outside the record, and what Git declares for it may contain that change.

// recordMissed notes that one machine gets a part of the current commit before the others.
func recordMissed(d *steps.Decision, t *statefile.Trial, receiver string, kind statefile.PartKind) {
	commit := d.In.Cluster.Commit
	for name, m := range t.Machines {
		switch {
		case name == receiver:
			delete(m.Missed, kind)
			if len(m.Missed) == 0 {
				m.Missed = nil
			}
		case m.Commit == "" || m.Commit == commit:
		case slices.Contains(m.Missed[kind], commit):
		case mayLack(d, name, kind):
			if m.Missed == nil {
				m.Missed = map[statefile.PartKind][]string{}
			}
			earlier := xslices.Filter(m.Missed[kind], func(c string) bool { return mayBeBlamed(t, c) })
			m.Missed[kind] = append(earlier, commit)
		}
	}
}

// mayLack is lacks for a machine that need not respond.
func mayLack(d *steps.Decision, name string, kind statefile.PartKind) bool {
	m := d.In.Cluster.Machine(name)
	if m == nil {
		return false
	}
	_, known := declared(d, m, kind)
	return !known || lacks(d, m, kind)
}

// mayBeBlamed reports whether a present or future finding can name a commit.
func mayBeBlamed(t *statefile.Trial, commit string) bool {
	for _, m := range t.Machines {
		if m.Commit == commit {
			return true
		}
	}
	return slices.ContainsFunc(t.Findings, func(f statefile.Finding) bool { return f.Commit == commit })
}

// WouldSpread reports whether sending a part may bring the change behind a finding to a machine that
// has neither that change nor that damage.
func WouldSpread(t *statefile.Trial, f statefile.Finding, name string, kind statefile.PartKind) bool {
	m := t.Machines[name]
	if m == nil || m.Missed == nil {
		return false
	}
	if f.Symptom == statefile.SymptomElsewhere {
		return false // Any changed machine may be the cause.
	}
	if slices.Contains(f.On, name) || worseIn(findingsOf(t, name))[subjectOf(f)] {
		return false
	}
	missed := m.Missed[kind]
	if kind == statefile.PartTalos { // The image boots with the config in Git.
		missed = slices.Concat(missed, m.Missed[statefile.PartConfig])
	}
	return slices.Contains(missed, f.Commit)
}

func spreadsAnyFinding(t *statefile.Trial, name string, kind statefile.PartKind) bool {
	return slices.ContainsFunc(Holding(t), func(f statefile.Finding) bool { return WouldSpread(t, f, name, kind) })
}
