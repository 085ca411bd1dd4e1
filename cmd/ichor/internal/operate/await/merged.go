package await

import (
	"cmp"
	"slices"

	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/clusterstate"
)

// onBranch returns the goal's commit, or the merge that has brought it to the branch. A cluster is never at a merged commit.
func (g *Goal) onBranch(c *status.ClusterStatus) string {
	if g.checkout == nil || c.Branch == nil || len(c.Branch.Commits) == 0 {
		return g.commit
	}
	published := slices.ContainsFunc(c.Branch.Commits, func(commit clusterstate.Commit) bool { return commit.Hash == g.commit })
	if published || g.isRecorded(c) || g.commit == c.Revision.Applied {
		return g.commit
	}
	head := c.Branch.Commits[0].Hash
	if _, known := g.merges[head]; !known {
		g.merges = map[string]string{head: g.mergeOf(c.Branch.Commits)}
	}
	// If even the oldest listed commit has it, that is no merge. Without an entry, it did not change the cluster.
	oldest := c.Branch.Commits[len(c.Branch.Commits)-1].Hash
	if g.merges[head] == oldest && g.descends(c.Revision.Applied, g.commit) {
		return c.Revision.Applied
	}
	return cmp.Or(g.merges[head], g.commit)
}

func (g *Goal) isRecorded(c *status.ClusterStatus) bool {
	return slices.ContainsFunc(c.History, func(e clusterstate.HistoryEntry) bool { return e.Hash == g.commit || e.Tip == g.commit })
}

// predatesHistory reports whether the history may have dropped the goal's commit, which may have failed.
func (g *Goal) predatesHistory(c *status.ClusterStatus) bool {
	if g.checkout == nil || g.commit == "" {
		return false
	}
	historyIsFull := len(c.History) >= clusterstate.MaxHistory
	hasOutcome := g.isRecorded(c) || g.commit == c.Revision.Applied
	return historyIsFull && !hasOutcome && g.descends(c.History[status.CompleteFrom].Hash, g.commit)
}

// mergeOf returns the oldest of the branch's commits that descends from the goal's, or "". branch has the newest first.
func (g *Goal) mergeOf(branch []clusterstate.Commit) (merge string) {
	goal, err := g.checkout.Revision(g.commit)
	if err != nil {
		return ""
	}
	for _, commit := range branch {
		revision, err := g.checkout.Revision(commit.Hash)
		if err != nil {
			continue // The checkout has not fetched it.
		}
		if base, err := g.checkout.Parted(goal, revision); err != nil || base.Commit != g.commit {
			break
		}
		merge = commit.Hash
	}
	return merge
}
