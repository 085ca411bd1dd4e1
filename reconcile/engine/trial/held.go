package trial

import (
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/statefile/clusterstate"
)

// SuspectCommits returns the commits that the findings hold, however briefly. t may be nil.
func SuspectCommits(t *clusterstate.Trial) []string { return commitsOf(t, Holding(t)) }

// HeldCommits returns the commits whose hold the status shows. The one with the oldest report is first.
func HeldCommits(s *clusterstate.State) []string {
	return commitsOf(s.Trial, shown(s, Holding(s.Trial)))
}

// MachinesHolding returns the machines whose findings hold a commit. It returns nil if a finding may come from any machine.
func MachinesHolding(t *clusterstate.Trial, commit string) (machines []string) {
	for _, f := range Holding(t) {
		switch {
		case commitHeldBy(t, f) != commit:
		case f.Symptom == clusterstate.SymptomElsewhere:
			return nil
		default:
			machines = append(machines, f.Machine)
		}
	}
	return machines
}

// ShownFindings returns the findings that the status shows, whether or not they still hold a commit.
func ShownFindings(s *clusterstate.State) []clusterstate.Finding {
	if s.Trial == nil {
		return nil
	}
	return shown(s, s.Trial.Findings)
}

func shown(s *clusterstate.State, findings []clusterstate.Finding) []clusterstate.Finding {
	return xslices.Filter(findings, func(f clusterstate.Finding) bool {
		m := s.Machines[f.Machine]
		warned := m != nil && !m.WorkloadsWarned.IsZero()
		return isReported(f) || warned && f.Phase == clusterstate.FindingOpen
	})
}

func commitsOf(t *clusterstate.Trial, findings []clusterstate.Finding) (commits []string) {
	for _, f := range findings {
		commit := commitHeldBy(t, f)
		if commit != "" && !slices.Contains(commits, commit) {
			commits = append(commits, commit)
		}
	}
	return commits
}
