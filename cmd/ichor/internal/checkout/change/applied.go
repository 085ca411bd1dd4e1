package change

import (
	"iter"
	"slices"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/reconcile/forecast"
	"ichor.maesh.dev/reconcile/plan"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate"
)

// maxRefused is how many commits are searched for the one that the agent applied.
const maxRefused = 20

// RefusedBase returns, for each cluster whose base the agent refuses, the commit that it stays on.
// Git does not record that, so a commit counts as refused only if it is invalid after each earlier one.
func (c *Change) RefusedBase(engine *validate.Engine) map[string]plan.RefusedBase {
	if c.Base == nil {
		return nil
	}
	next, stop := iter.Pull(c.Repo.Checkout.Ancestors(c.Base.Tip))
	defer stop()
	h := &commits{repo: c.Repo, engine: engine, next: next, stopped: map[[2]int]validate.Stopped{}}
	h.add(c.Base.Tip)
	refused := map[string]plan.RefusedBase{}
	for _, cluster := range c.Proposal.Fleet.Clusters {
		name := cluster.Metadata.Name
		findings := h.refusal(name, 0)
		if len(findings) == 0 {
			continue
		}
		base := plan.RefusedBase{Why: findings[0].Rule + ": " + findings[0].Message}
		for n := 1; h.has(n); n++ {
			if len(h.refusal(name, n)) == 0 && (h.has(n+1) || len(h.check(n, n).Of(name)) == 0) {
				base.Applied, base.Commit = h.loaded[n].fleet, h.loaded[n].commit
				break
			}
		}
		refused[name] = base
	}
	return refused
}

// AppliedBase returns what a cluster that is on another commit than the base is compared with.
func (c *Change) AppliedBase(revision *gitsource.Revision) plan.RefusedBase {
	applied := c.Repo.loadCommit(revision)
	return plan.RefusedBase{Applied: c.History.Repair(applied.Fleet, applied.Problems), Commit: revision.Commit}
}

// commits loads a base and its ancestors on demand. Index 0 is the base.
type commits struct {
	repo    *Repository
	engine  *validate.Engine
	next    func() (*gitsource.Revision, bool)
	loaded  []loadedCommit
	stopped map[[2]int]validate.Stopped
}

type loadedCommit struct {
	commit   string
	fleet    *schema.Fleet
	problems []schema.Problem
}

func (h *commits) add(revision *gitsource.Revision) {
	earlier := h.repo.loadCommit(revision)
	h.loaded = append(h.loaded, loadedCommit{revision.Commit, earlier.Fleet, earlier.Problems})
}

func (h *commits) has(n int) bool {
	for n >= len(h.loaded) && n <= maxRefused {
		revision, ok := h.next()
		if !ok {
			break
		}
		h.add(revision)
	}
	return n < len(h.loaded)
}

// refusal returns the findings of commit n after its parent, or nil if it may follow any ancestor.
func (h *commits) refusal(cluster string, n int) (first []validate.Finding) {
	for from := n + 1; h.has(from); from++ {
		if first != nil && h.loaded[from].fleet.Cluster(cluster) == nil {
			break // A new cluster may have any version, but this one was not new.
		}
		findings := h.check(from, n).Of(cluster)
		if len(findings) == 0 {
			return nil
		}
		if first == nil {
			first = findings
		}
	}
	return first
}

func (h *commits) check(from, to int) validate.Stopped {
	key := [2]int{from, to}
	if _, done := h.stopped[key]; !done {
		after := h.loaded[to]
		findings := h.engine.Check(h.loaded[from].fleet, after.fleet, validate.WithProblems(after.problems))
		h.stopped[key] = forecast.StoppedBy(slices.Concat(validate.FromProblems(after.problems), findings))
	}
	return h.stopped[key]
}
