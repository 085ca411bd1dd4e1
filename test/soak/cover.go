package soak

import (
	"maps"
	"slices"
)

// ruleWeight makes a rule that could have failed worth more than a further kind of call or fault.
const ruleWeight = 10

// cases are what a history has exercised, with their weights.
type cases map[string]int

func casesOf(r *Result) cases {
	found := cases{}
	for rule := range r.Checked {
		found["rule "+rule] = ruleWeight
	}
	for call := range r.Calls {
		found["call "+call] = 1
	}
	for fault := range r.Faults {
		found["fault "+fault] = 1
	}
	for pair := range r.Pairs {
		found["pair "+pair] = 1
	}
	return found
}

// beyond returns the weight of the cases that are not covered yet.
func (c cases) beyond(covered cases) (gain int) {
	for name, weight := range c {
		if covered[name] == 0 {
			gain += weight
		}
	}
	return gain
}

// chooseSeeds returns up to count seeds. Each adds the most to those before it.
func chooseSeeds(bySeed map[uint64]cases, count int) (chosen []uint64) {
	seeds := slices.Sorted(maps.Keys(bySeed))
	covered := cases{}
	for len(chosen) < min(count, len(seeds)) {
		best := slices.MaxFunc(seeds, func(a, b uint64) int { return bySeed[a].beyond(covered) - bySeed[b].beyond(covered) })
		if bySeed[best].beyond(covered) == 0 {
			break
		}
		chosen = append(chosen, best)
		maps.Copy(covered, bySeed[best])
	}
	return chosen
}
