package validate

import (
	"iter"
	"slices"

	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/schema"
)

// Correcting an inherited mistake changes the configs, and can do harm. Its revert must then get
// through, although it brings the mistake back.

// mayReturn reports whether a finding is an error only because its base does not have it.
func mayReturn(f Finding) bool { return f.Severity == Error && f.Tolerated() && f.Rule != RuleSecret }

func sameMistake(a, b Finding) bool { return a.Rule == b.Rule && a.Position == b.Position }

// TolerateReturned makes warnings of the mistakes that an earlier base had too. earlier yields the findings
// of the same fleet against each such base. It is read only as far as necessary.
func TolerateReturned(findings []Finding, earlier iter.Seq[[]Finding]) {
	if !slices.ContainsFunc(findings, mayReturn) {
		return
	}
	for then := range earlier {
		for n, f := range findings {
			isNew := func(other Finding) bool { return other.Severity == Error && sameMistake(f, other) }
			if mayReturn(f) && !slices.ContainsFunc(then, isNew) {
				findings[n].Severity = Warning
				findings[n].Message = "this reverts a correction, and is applied if the cluster has run with the mistake: " + f.Message
			}
		}
		if !slices.ContainsFunc(findings, mayReturn) {
			return
		}
	}
}

// maxRevertDistance bounds the commits that are searched for a mistake, because every typo causes that search.
const maxRevertDistance = 30

// TolerateReverts applies TolerateReturned to the findings of [Engine.Check] and [RenderChange], with the commits
// before their base. Only the agent knows which of those a cluster has run.
func (e *Engine) TolerateReverts(findings []Finding, proposed *schema.Fleet, identities *sealed.Identities, history History) {
	affected := map[string]bool{}
	for _, f := range findings {
		if mayReturn(f) {
			affected[f.Cluster] = true
		}
	}
	TolerateReturned(findings, func(yield func([]Finding) bool) {
		rendered := map[string][]Finding{}
		distance := 0
		for old := range history.fleets() {
			then := e.Check(old, proposed)
			for name := range affected {
				part := OnlyCluster(old, name)
				inputs := name + renderInputs(part)
				if _, known := rendered[inputs]; !known {
					configs, err := RenderChange(part, OnlyCluster(proposed, name), identities, nil)
					if err != nil {
						return
					}
					rendered[inputs] = configs.Findings
				}
				then = append(then, rendered[inputs]...)
			}
			// Other checks are not repeated, so their findings stay.
			remaining := slices.DeleteFunc(slices.Clone(findings), func(f Finding) bool {
				return slices.ContainsFunc(then, func(other Finding) bool { return other.existing && sameMistake(f, other) })
			})
			distance++
			if !yield(remaining) || distance == maxRevertDistance {
				return
			}
		}
	})
}
