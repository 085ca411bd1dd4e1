package reporter

import (
	"slices"
	"time"

	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/statefile/clusterstate"
)

// A pending status names a wait once that has lasted waitAge, and at most maxWaits of them, because
// forges limit the statuses of a commit.
const (
	waitAge  = 30 * time.Second
	maxWaits = 20
)

// cluster is what the reporter remembers about a cluster that this agent manages.
type cluster struct {
	// since is when the agent took over. Whatever happened earlier was another agent's to report.
	since time.Time
	// posted is nil until the history is known.
	posted posted
	wait   wait
	// passes is the pass that the wait was last read after.
	passes uint64
}

// wait is what the newest commit is waiting for.
type wait struct {
	commit, current, shown string
	since                  time.Time
	changes                int
}

// observe returns the memory after a report, and the statuses to set. It does no I/O and does not modify c.
func (c cluster) observe(report reconcile.ClusterReport, now time.Time) (cluster, []statusUpdate) {
	commits := commitsOf(report)
	if len(commits) == 0 {
		return c, nil
	}
	if newest := commits[len(commits)-1]; newest.Result == clusterstate.ResultPending {
		if c.wait.commit != newest.Hash {
			c.wait = wait{commit: newest.Hash}
		}
		if report.State != nil && c.passes != report.Passes.Count {
			sync := report.Status(now).Sync
			waitsFor := sync.WaitingFor
			if sync.Result == clusterstate.ResultFailure { // The failure is that of an earlier commit.
				waitsFor = sync.Reason
			}
			c.passes, c.wait = report.Passes.Count, c.wait.advance(waitsFor, now)
		}
		commits[len(commits)-1].Reason = c.wait.shown
	}
	var updates []statusUpdate
	c.posted, updates = diffStatuses(c.posted, commits, c.since)
	return c, updates
}

func (w wait) advance(current string, now time.Time) wait {
	if current != w.current {
		w.current, w.since = current, now
	}
	if w.shown != current && now.Sub(w.since) >= waitAge && w.changes < maxWaits {
		w.shown = current
		w.changes++
	}
	return w
}

// commitsOf returns the history without upgrades, whose failures are those of their commits.
func commitsOf(c reconcile.ClusterReport) []clusterstate.HistoryEntry {
	commits := slices.DeleteFunc(slices.Clone(c.History), func(e clusterstate.HistoryEntry) bool { return e.Upgrade != "" })
	for n := range commits {
		if c.Ready.Reason == "NoCluster" && commits[n].Result == clusterstate.ResultPending { // Nothing will finish it.
			commits[n].Result = clusterstate.ResultSuperseded
		}
	}
	return commits
}
