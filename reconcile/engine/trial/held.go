package trial

import (
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile"
)

// SuspectCommits returns the commits that the findings hold, however briefly. t may be nil.
func SuspectCommits(t *statefile.Trial) []string { return commitsOf(t, Holding(t)) }

// HeldCommits returns the commits whose hold the status shows. The one with the oldest report is first.
func HeldCommits(s *statefile.State) []string { return commitsOf(s.Trial, shown(s, Holding(s.Trial))) }

// MachinesHolding returns the machines whose findings hold a commit. It returns nil if a finding may come from any machine.
func MachinesHolding(t *statefile.Trial, commit string) (machines []string) {
	for _, f := range Holding(t) {
		switch {
		case commitHeldBy(t, f) != commit:
		case f.Symptom == statefile.SymptomElsewhere:
			return nil
		default:
			machines = append(machines, f.Machine)
		}
	}
	return machines
}

// ShownFindings returns the findings that the status shows, whether or not they still hold a commit.
func ShownFindings(s *statefile.State) []statefile.Finding {
	if s.Trial == nil {
		return nil
	}
	return shown(s, s.Trial.Findings)
}

func shown(s *statefile.State, findings []statefile.Finding) []statefile.Finding {
	return xslices.Filter(findings, func(f statefile.Finding) bool {
		m := s.Machines[f.Machine]
		warned := m != nil && core.FindCondition(m, core.WorkloadsWorse) != nil
		return isReported(f) || warned && f.Phase == statefile.FindingOpen
	})
}

func commitsOf(t *statefile.Trial, findings []statefile.Finding) (commits []string) {
	for _, f := range findings {
		commit := commitHeldBy(t, f)
		if commit != "" && !slices.Contains(commits, commit) {
			commits = append(commits, commit)
		}
	}
	return commits
}
