package await

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Progress is how far a fleet is from a goal.
type Progress struct {
	// Verdict is ok once the goal is reached. Otherwise Message says what has failed, or what is left.
	Verdict status.VerdictStatus
	Message string
	// Final is set if more waiting cannot reach the goal.
	Final bool
	// Failed is set if the commit has failed.
	Failed bool
	// Cluster is nil unless its own verdict or its newest commit explains the result.
	Cluster *status.ClusterStatus
	Notes   []string
}

// Reached reports whether the goal is reached.
func (p Progress) Reached() bool { return p.Verdict == status.VerdictOK }

// Check returns the progress of the cluster that decides the result. givesUp is when the wait ends at the latest.
func (g *Goal) Check(current *status.Status, givesUp time.Time) Progress {
	all := []Progress{{Verdict: status.VerdictOK}}
	for _, name := range g.clusters {
		if !slices.ContainsFunc(current.Clusters, func(c status.ClusterStatus) bool { return c.Name == name }) {
			message := fmt.Sprintf("cluster %s: it has no state yet; if it uses another state, name the clusters to wait for", name)
			all = append(all, Progress{Verdict: status.VerdictPending, Message: message})
		}
	}
	for n := range current.Clusters {
		all = append(all, g.checkCluster(&current.Clusters[n], givesUp))
	}
	result := slices.MaxFunc(all, func(a, b Progress) int { return cmp.Compare(a.weight(), b.weight()) })
	result.Notes = nil
	for _, p := range all {
		result.Verdict = result.Verdict.Worse(p.Verdict)
		result.Notes = append(result.Notes, p.Notes...)
	}
	return result
}

// weight orders results by how much they explain.
func (p Progress) weight() int {
	switch {
	case p.Failed:
		return 4
	case p.Final:
		return 3
	case p.Verdict == status.VerdictFault:
		return 2
	case p.Verdict == status.VerdictPending:
		return 1
	}
	return 0
}

// Reached reports whether nothing is left to wait for in a cluster.
func (g *Goal) Reached(c *status.ClusterStatus) bool {
	return g.checkCluster(c, time.Time{}).Reached()
}

func (g *Goal) checkCluster(c *status.ClusterStatus, givesUp time.Time) Progress {
	if c.Reason == "NoCluster" && c.Verdict.Status != status.VerdictFault && !slices.Contains(g.clusters, c.Name) {
		return Progress{Verdict: status.VerdictOK}
	}
	if g.predatesHistory(c) {
		return Progress{Verdict: status.VerdictFault, Final: true, Message: fmt.Sprintf(
			"the outcome of commit %.12s is unknown, because it is older than the history of cluster %s; ask about a newer commit", g.commit, c.Name)}
	}
	commit, outcome := g.outcome(c)
	if outcome.WasPassedOver() {
		return Progress{Verdict: status.VerdictFault, Final: true, Message: fmt.Sprintf(
			"commit %.12s has no outcome of its own, because cluster %s passed over it to catch up; ask about commit %.12s", commit, c.Name, c.Revision.Applied)}
	}
	p := Progress{Verdict: c.Verdict.Status, Message: fmt.Sprintf("cluster %s: %s", c.Name, c.Verdict.Message)}
	switch {
	case g.commit == "" || commit == g.commit:
	case commit == g.onBranch(c):
		p.Notes = append(p.Notes, fmt.Sprintf("cluster %s: commit %.12s is part of %.12s", c.Name, g.commit, commit))
	default:
		p.Notes = append(p.Notes, fmt.Sprintf("cluster %s: commit %.12s was superseded by %.12s", c.Name, g.commit, commit))
	}
	switch outcome.Result {
	case clusterstate.ResultFailure:
		if g.commit != "" || c.Verdict.NeedsPerson { // Otherwise an operation may repair the cluster.
			return p.failed(c, commit, outcome)
		}
	case clusterstate.ResultObserved, clusterstate.ResultSuccess:
		if outcome.Message != "" && outcome.Reason == "" {
			p.Notes = append(p.Notes, fmt.Sprintf("cluster %s: %s", c.Name, outcome.Message))
		}
		if g.commit != "" && p.Verdict == status.VerdictPending && !c.AwaitsSnapshot() {
			p.Verdict = status.VerdictOK // That work belongs to another commit, or to an operation.
		}
	default:
		p.Verdict = p.Verdict.Worse(status.VerdictPending)
		if !c.HasReached(commit) { // The verdict predates the commit, which may be the remedy.
			p.Message = fmt.Sprintf("cluster %s: %s", c.Name, outcome.Message)
			return p
		}
	}
	if !p.Reached() {
		p.Cluster = c
		p.Final = c.Verdict.NeedsPerson || c.Verdict.NotBefore.After(givesUp)
	}
	return p
}

func (p Progress) failed(c *status.ClusterStatus, commit string, outcome clusterstate.CommitOutcome) Progress {
	p.Verdict = status.VerdictFault
	p.Message = fmt.Sprintf("commit %.12s failed on cluster %s: %s: %s", commit, c.Name, outcome.Reason, outcome.Message)
	p.Final = true
	p.Failed = true
	if commit == c.Sync.Attempted.Hash {
		p.Cluster = c
	}
	return p
}

// Lacks reports whether a cluster has yet to begin with the goal's commit.
func (g *Goal) Lacks(c *status.ClusterStatus) bool {
	commit, _ := g.outcome(c)
	return !c.HasReached(commit)
}

// AwaitsOnlyHealth reports whether a cluster has had the goal's commit, and only has to become Ready again.
func (g *Goal) AwaitsOnlyHealth(c *status.ClusterStatus) bool {
	commit, _ := g.outcome(c)
	last := c.Sync.LastSuccessful
	operates := slices.ContainsFunc(c.Operations, func(op status.OperationStatus) bool { return op.Phase == string(clusterstate.OperationRunning) })
	delivered := last != nil && last.Hash == commit
	if c.Observing { // No commit succeeds in observe mode.
		delivered = c.Revision.Applied == commit
	}
	if !delivered || operates {
		return false
	}
	return !c.AwaitsSnapshot() && c.Health.Status != "Healthy"
}

// HasWork reports whether the goal's commit has yet to get an outcome in any cluster.
func (g *Goal) HasWork(current *status.Status) bool {
	return len(current.Clusters) < len(g.clusters) || slices.ContainsFunc(current.Clusters, func(c status.ClusterStatus) bool {
		_, outcome := g.outcome(&c)
		return outcome.Result == clusterstate.ResultPending || c.AwaitsSnapshot()
	})
}
