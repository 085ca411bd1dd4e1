package change

import (
	"slices"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/reconcile/forecast"
	"ichor.maesh.dev/reconcile/plan"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate"
)

// From returns the same proposal for a cluster that is on another commit than the base.
func (c *Change) From(base plan.RefusedBase) *Change {
	other := *c
	other.Old = base.Applied
	if c.applied != "" {
		other.applied = base.Commit
	}
	return &other
}

// CheckRules evaluates the rules. A merge may squash its commits, so it is one step. After an
// applied commit, the agent takes one commit at a time, and valid steps are not refused for their sum.
func (c *Change) CheckRules(engine *validate.Engine, options []validate.Option) []validate.Finding {
	check := func(from, to *schema.Fleet, problems []schema.Problem) []validate.Finding {
		own := []validate.Option{validate.WithProblems(problems), validate.WithHistory(c.History), validate.WithInherited()}
		return engine.Check(from, to, slices.Concat(options, own)...)
	}
	findings := check(c.Old, c.Proposal.Fleet, c.Proposal.Problems)

	// accepted has the newest accepted fleet of each cluster that has an error.
	accepted := map[string]*schema.Fleet{}
	for _, f := range findings {
		if f.Severity == validate.Error && f.Cluster != "" {
			accepted[f.Cluster] = c.Old
		}
	}
	if len(accepted) == 0 || c.applied == "" {
		return findings
	}
	for _, revision := range c.unapplied() {
		earlier := c.Repo.loadCommit(revision)
		fleet, problems := earlier.Fleet, earlier.Problems
		for cluster, from := range accepted {
			step := slices.Concat(validate.FromProblems(problems), check(from, fleet, problems))
			if len(forecast.StoppedBy(step).Of(cluster)) == 0 {
				accepted[cluster] = fleet
			}
		}
	}
	for cluster, from := range accepted {
		findings = replaceRefusals(findings, cluster, check(from, c.Proposal.Fleet, c.Proposal.Problems))
	}
	return findings
}

// replaceRefusals replaces the findings that stop a cluster with those of its last step.
func replaceRefusals(findings []validate.Finding, cluster string, last []validate.Finding) []validate.Finding {
	outdated := forecast.StoppedBy(findings).Of(cluster)
	kept := xslices.Filter(findings, func(f validate.Finding) bool {
		return f.Cluster != cluster || !slices.Contains(outdated, f)
	})
	for _, f := range forecast.StoppedBy(last).Of(cluster) {
		if f.Cluster == cluster {
			kept = append(kept, f)
		}
	}
	return kept
}

// unapplied returns the commits after the applied one, oldest first. It returns none unless that
// is among the last maxHistory first parents of HEAD.
func (c *Change) unapplied() []*gitsource.Revision {
	commits := []*gitsource.Revision{c.Base.Head}
	for ancestor := range c.Repo.Checkout.Ancestors(c.Base.Head) {
		if ancestor.Commit == c.applied {
			slices.Reverse(commits)
			return commits
		}
		if len(commits) == maxHistory {
			break
		}
		commits = append(commits, ancestor)
	}
	return nil
}
