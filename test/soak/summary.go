package soak

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// summary adds up many histories.
type summary struct {
	seeds, failed, steps          int
	lasted                        time.Duration
	faults, calls, checked, pairs map[string]int
	bySeed                        map[uint64]cases
	// failedBy counts the failed histories by their first rule, and quality those that broke each quality rule.
	failedBy, quality map[string]int
	// imperfect counts the histories that broke any quality rule.
	imperfect int
}

func newSummary() *summary {
	return &summary{faults: map[string]int{}, calls: map[string]int{}, checked: map[string]int{}, pairs: map[string]int{}, bySeed: map[uint64]cases{},
		failedBy: map[string]int{}, quality: map[string]int{}}
}

func (s *summary) add(r *Result) {
	s.seeds++
	s.bySeed[r.Seed] = casesOf(r)
	s.steps += r.Steps
	s.lasted += r.Lasted + r.Converged
	if r.Failed() {
		s.failed++
		s.failedBy[fmt.Sprintf("%s (%s)", r.rule, cmp.Or(string(guardsAgainst[r.rule]), string(classes[r.rule])))]++
	}
	if len(r.quality) > 0 {
		s.imperfect++
	}
	for name := range r.quality {
		s.quality[string(name)]++
	}
	for kind, n := range r.Faults {
		s.faults[kind] += n
	}
	for kind, n := range r.Calls {
		s.calls[kind] += n
	}
	for pair, n := range r.Pairs {
		s.pairs[pair] += n
	}
	for kind, n := range r.Checked {
		s.checked[kind] += n
	}
}

func (s *summary) String() string {
	return fmt.Sprintf("%s; %d steps in %s of modelled time; calls that were taken: %s; what befell: %s; rules checked: %s; %s",
		s.verdict(), s.steps, s.lasted.Round(time.Minute), list(s.calls), list(s.faults), list(s.checked), s.coverage())
}

// verdict has the failures and the rate of quality breaches, each by rule.
func (s *summary) verdict() string {
	rate := 100 * float64(s.imperfect) / float64(max(1, s.seeds))
	return fmt.Sprintf("%d failed [%s]; %d (%.1f%%) broke a quality rule [%s]", s.failed, list(s.failedBy), s.imperfect, rate, list(s.quality))
}

// coverage names the pairs of work and event that never occurred.
func (s *summary) coverage() string {
	var missing []string
	for _, w := range works() {
		for _, i := range interruptions() {
			if s.pairs[pairName(w, i)] == 0 {
				missing = append(missing, pairName(w, i))
			}
		}
	}
	text := fmt.Sprintf("%d of %d pairs of work and event occurred", len(s.pairs), len(s.pairs)+len(missing))
	if len(missing) > 0 {
		text += "; never: " + strings.Join(missing, ", ")
	}
	return text
}

func list(counts map[string]int) string {
	var parts []string
	for _, kind := range slices.Sorted(maps.Keys(counts)) {
		parts = append(parts, fmt.Sprintf("%s %d", kind, counts[kind]))
	}
	return strings.Join(parts, ", ")
}
