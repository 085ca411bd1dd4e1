// Package await decides when 'ichor status --wait' has finished.
package await

import (
	"fmt"
	"regexp"
	"slices"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Goal is what to wait for: the success of a commit, or else the verdict ok at the head of the branch.
type Goal struct {
	commit string
	// clusters are those in the commit. The state does not list one that has never started.
	clusters []string
	// checkout is nil outside a checkout.
	checkout *access.Checkout
	// merges has the result of mergeOf for each head of the branch.
	merges map[string]string
}

var fullHash = regexp.MustCompile(`^[0-9a-f]{40}$`)

// NewGoal resolves revision, which may be "", in a checkout, which may be nil. all is set if the
// caller has named no clusters.
func NewGoal(checkout *access.Checkout, revision string, all bool) (*Goal, error) {
	g := &Goal{checkout: checkout}
	if revision == "" {
		return g, nil
	}
	var found *gitsource.Revision
	err := gitsource.ErrNoCheckout
	if checkout != nil {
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
		g.clusters = g.clustersIn(found)
	}
	return g, nil
}

func (g *Goal) clustersIn(revision *gitsource.Revision) []string {
	fleet, _ := g.checkout.FleetAt(revision, "")
	return fleet.ClusterNames()
}

// outcome returns the commit that counts for a cluster, and its outcome.
func (g *Goal) outcome(c *status.ClusterStatus) (string, clusterstate.CommitOutcome) {
	if local := c.Checkout; local != nil && local.Unpushed && local.Head.Hash == g.commit {
		return g.commit, clusterstate.CommitOutcome{Result: clusterstate.ResultPending, Message: local.String()}
	}
	if g.commit != "" {
		commit := g.onBranch(c)
		if outcome := c.OutcomeOf(commit); outcome.Result != clusterstate.ResultSuperseded || outcome.WasPassedOver() {
			return commit, outcome
		}
		return c.Revision.Applied, c.OutcomeOf(c.Revision.Applied)
	}
	head := g.head(c)
	switch refused := c.Revision.Refused; {
	case refused != nil && refused.Commit == head:
		return head, c.OutcomeOf(head)
	case refused != nil: // A later commit may correct it.
		return head, clusterstate.CommitOutcome{Message: fmt.Sprintf("commit %.12s is refused", refused.Commit)}
	case head != c.Revision.Applied:
		return head, clusterstate.CommitOutcome{Message: fmt.Sprintf("it is at commit %.12s, and the branch at %.12s", c.Revision.Applied, head)}
	}
	return head, c.OutcomeOf(head)
}

// head returns the newest commit of the watched branch that the agent or the checkout knows of.
// A push updates the checkout's view before the agent's.
func (g *Goal) head(c *status.ClusterStatus) string {
	if c.Branch == nil || len(c.Branch.Commits) == 0 {
		return c.Sync.Attempted.Hash
	}
	newest := c.Branch.Commits[0].Hash
	if local := c.Checkout; local != nil && local.Due && c.Branch.Checkout { // The agent reads this checkout.
		return local.Head.Hash
	}
	if g.checkout == nil || c.Branch.Name == "" {
		return newest
	}
	pushed, err := g.checkout.Revision("refs/remotes/origin/" + c.Branch.Name)
	if err != nil {
		return newest
	}
	if slices.ContainsFunc(c.Branch.Commits, func(known clusterstate.Commit) bool { return known.Hash == pushed.Commit }) {
		return newest
	}
	// An unknown commit may also belong to another repository, or be very old.
	if g.descends(pushed.Commit, newest) {
		return pushed.Commit
	}
	if g.checkout.Shallow() && slices.Contains(g.clustersIn(pushed), c.Name) {
		return pushed.Commit
	}
	return newest
}

// descends reports whether the checkout shows that a commit has another in its history.
func (g *Goal) descends(commit, ancestor string) bool {
	later, laterErr := g.checkout.Revision(commit)
	earlier, earlierErr := g.checkout.Revision(ancestor)
	if laterErr != nil || earlierErr != nil {
		return false
	}
	base, err := g.checkout.Parted(earlier, later)
	return err == nil && base.Commit == ancestor
}
