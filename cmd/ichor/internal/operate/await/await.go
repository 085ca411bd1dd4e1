// Package await decides when 'ichor status --wait' has finished.
package await

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// Goal is what to wait for: the success of a commit, or else Ready clusters at the head of the branch.
type Goal struct {
	commit string
	// clusters are those in the commit. The state does not list one that has never started.
	clusters []string
	// checkout is nil outside a checkout.
	checkout *gitsource.Checkout
}

// Verdict is the result of one check. Both Pending and Failure are empty once the goal is reached.
type Verdict struct {
	Pending, Failure string
	// Current names the cluster of Failure, if that is of its newest commit.
	Current string
	// Paused is set if Pending waits for a pause to end.
	Paused bool
	Notes  []string
}

var fullHash = regexp.MustCompile(`^[0-9a-f]{40}$`)

// NewGoal resolves revision, which may be "", in the checkout at dir. all is set if the caller has
// named no clusters.
func NewGoal(dir, revision string, all bool) (*Goal, error) {
	checkout, err := gitsource.OpenCheckout(dir)
	g := &Goal{checkout: checkout}
	if revision == "" {
		return g, nil
	}
	var found *gitsource.Revision
	if err == nil {
		found, err = checkout.Revision(revision)
	}
	switch {
	case err != nil && fullHash.MatchString(revision):
		g.commit = revision
		return g, nil
	case err != nil:
		return nil, fmt.Errorf("--commit: %w", err)
	}
	g.commit = found.Commit
	if all {
		g.clusters = clustersIn(found)
	}
	return g, nil
}

func clustersIn(revision *gitsource.Revision) (names []string) {
	fleet, _ := schema.Load(revision.Tree, []string{"."})
	for _, c := range fleet.Clusters {
		names = append(names, c.Metadata.Name)
	}
	return names
}

// Check reports the first failure, or else the first cluster or backup that is pending.
func (g *Goal) Check(status *reconcile.Status) (v Verdict) {
	for _, name := range g.clusters {
		if !slices.ContainsFunc(status.Clusters, func(c reconcile.ClusterStatus) bool { return c.Name == name }) {
			v.Pending = cmp.Or(v.Pending, fmt.Sprintf("cluster %s: it has no state yet; if it uses another state, name the clusters to wait for", name))
		}
	}
	for _, c := range status.Clusters {
		if g.commit != "" && c.Reason == "NoCluster" && !slices.Contains(g.clusters, c.Name) {
			continue
		}
		commit, outcome := g.outcome(&c)
		if g.commit != "" && commit != g.commit {
			v.Notes = append(v.Notes, fmt.Sprintf("cluster %s: commit %.12s was superseded by %.12s", c.Name, g.commit, commit))
		}
		switch outcome.Result {
		case statefile.ResultFailure:
			if v.Failure == "" && commit == c.Sync.Attempted.Hash {
				v.Current = c.Name
			}
			v.Failure = cmp.Or(v.Failure, fmt.Sprintf("commit %.12s failed on cluster %s: %s: %s", commit, c.Name, outcome.Reason, outcome.Message))
		case statefile.ResultObserved, statefile.ResultSuccess:
			if outcome.Message != "" && outcome.Reason == "" {
				v.Notes = append(v.Notes, fmt.Sprintf("cluster %s: %s", c.Name, outcome.Message))
			}
			v.Pending = cmp.Or(v.Pending, pendingBackup(&c))
		default:
			if v.Pending == "" {
				v.Pending = fmt.Sprintf("cluster %s: %s", c.Name, outcome.Message)
				v.Paused = outcome.Reason == "Paused"
			}
		}
	}
	return v
}

// Reached reports whether nothing is pending for a cluster.
func (g *Goal) Reached(c *reconcile.ClusterStatus) bool {
	one := Goal{commit: g.commit, checkout: g.checkout}
	return one.Check(&reconcile.Status{Clusters: []reconcile.ClusterStatus{*c}}).Pending == ""
}

// AwaitsOnlyHealth reports whether a cluster has had the goal's commit, and only has to become Ready again.
func (g *Goal) AwaitsOnlyHealth(c *reconcile.ClusterStatus) bool {
	commit, _ := g.outcome(c)
	last := c.Sync.LastSuccessful
	operates := slices.ContainsFunc(c.Operations, func(op reconcile.OperationStatus) bool { return op.Phase == string(statefile.OperationRunning) })
	delivered := last != nil && last.Hash == commit
	if c.Observing { // No commit succeeds in observe mode.
		delivered = c.Revision.Applied == commit
	}
	if !delivered || operates {
		return false
	}
	return pendingBackup(c) == "" && c.Health.Status != "Healthy"
}

// outcome returns the commit that counts for a cluster, and its outcome.
func (g *Goal) outcome(c *reconcile.ClusterStatus) (string, statefile.CommitOutcome) {
	if local := c.Checkout; local != nil && local.Unpushed && local.Head.Hash == g.commit {
		return g.commit, statefile.CommitOutcome{Result: statefile.ResultPending, Message: local.String()}
	}
	if g.commit != "" {
		if outcome := c.OutcomeOf(g.commit); outcome.Result != statefile.ResultSuperseded {
			return g.commit, outcome
		}
		return c.Revision.Applied, c.OutcomeOf(c.Revision.Applied)
	}
	head, known := g.head(c)
	switch refused := c.Revision.Refused; {
	case refused != nil && refused.Commit == head && known:
		return head, c.OutcomeOf(head)
	case refused != nil: // Its correction may have been pushed.
		return head, statefile.CommitOutcome{Message: fmt.Sprintf("commit %.12s is refused", refused.Commit)}
	case head != c.Revision.Applied:
		return head, statefile.CommitOutcome{Message: fmt.Sprintf("it is at commit %.12s, and the branch at %.12s", c.Revision.Applied, head)}
	case !c.Ready:
		return head, statefile.CommitOutcome{Reason: c.Reason, Message: c.Message}
	}
	return head, statefile.CommitOutcome{Result: statefile.ResultSuccess}
}

// head returns the newest commit of the watched branch that the agent or the checkout knows of, and
// whether the checkout has that branch. A push updates the checkout's view before the agent's.
func (g *Goal) head(c *reconcile.ClusterStatus) (commit string, inCheckout bool) {
	if c.Branch == nil || len(c.Branch.Commits) == 0 {
		return c.Sync.Attempted.Hash, false
	}
	newest := c.Branch.Commits[0].Hash
	if g.checkout == nil || c.Branch.Name == "" {
		return newest, false
	}
	pushed, err := g.checkout.Revision("refs/remotes/origin/" + c.Branch.Name)
	if err != nil {
		return newest, false
	}
	if slices.ContainsFunc(c.Branch.Commits, func(known statefile.Commit) bool { return known.Hash == pushed.Commit }) {
		return newest, true
	}
	// An unknown commit may also belong to another repository, or be very old.
	for ancestor := range g.checkout.Ancestors(pushed) {
		if ancestor.Commit == newest {
			return pushed.Commit, true
		}
	}
	if g.checkout.Shallow() && slices.Contains(clustersIn(pushed), c.Name) {
		return pushed.Commit, true
	}
	return newest, false
}

// pendingBackup describes the first backup that has no snapshot.
func pendingBackup(c *reconcile.ClusterStatus) string {
	for _, b := range c.Backups {
		if b.Available() == 0 && b.Reason != "Suspended" {
			return fmt.Sprintf("backup %s: %s", b.Name, b.Message)
		}
	}
	return ""
}
