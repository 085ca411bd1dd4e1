package reporter

import (
	"maps"
	"slices"
	"time"

	"ichor.maesh.dev/cmd/ichor/internal/notify"
	"ichor.maesh.dev/internal/reason"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/statefile"
)

// cluster is what the reporter remembers about a cluster that this agent manages.
type cluster struct {
	// since is when the agent took over. Whatever happened earlier was another agent's to announce.
	since time.Time
	// commits and posted are nil until the history is known.
	commits  []statefile.HistoryEntry
	posted   posted
	problems problems
	// findings derive from the status after a number of passes, and are nil before the first.
	findings []finding
	state    *statefile.State
	passes   uint64
}

// changes are what an observation gives to send.
type changes struct {
	statuses []statusUpdate
	// incidents are announcements and recoveries, and successes are commits that succeeded.
	incidents, successes []notify.Message
}

// observe returns the memory after a report, and what changed. It does no I/O and does not modify c.
func (c cluster) observe(report reconcile.ClusterReport, now time.Time) (cluster, changes) {
	var out changes
	commits := commitsOf(report)
	findings := []finding{commitFinding(report.Name, commits, c.since)}
	if report.Blocked || report.State == nil || !c.refresh(report, now) {
		for _, key := range slices.Sorted(maps.Keys(c.problems)) {
			if key != commitKey {
				findings = append(findings, finding{key: key, state: undecided})
			}
		}
	} else {
		findings = append(findings, c.findings...)
	}
	_, failed := c.problems[commitKey]
	c.problems, out.incidents = c.problems.advance(findings, now)
	if len(commits) == 0 {
		return c, out
	}
	succeeded := map[string]bool{}
	for _, e := range c.commits {
		succeeded[e.Hash] = e.Result == statefile.ResultSuccess
	}
	for n, e := range commits {
		if e.Result != statefile.ResultSuccess || e.FinishedAt.Before(c.since) || succeeded[e.Hash] {
			continue
		}
		message, earlier := commitMessage(report.Name, e), commitFinding(report.Name, commits[:n], c.since)
		switch _, failing := c.problems[commitKey]; {
		case failed && !failing: // The recovery reports it.
		case c.posted == nil && earlier.state == present: // It was fixed while no agent ran.
			out.incidents = append(out.incidents, recovery(problem{finding: earlier}, finding{message: message}))
		default:
			out.successes = append(out.successes, message)
		}
	}
	c.posted, out.statuses = diffStatuses(c.posted, commits, c.since)
	c.commits = commits
	return c, out
}

// refresh updates the findings if the status has changed, and reports whether they are current.
func (c *cluster) refresh(report reconcile.ClusterReport, now time.Time) bool {
	if c.state == report.State && c.passes == report.Passes.Count {
		return true
	}
	status := report.Status(now)
	if status.Health.Status == reason.HealthUnknown {
		return false
	}
	findings := statusFindings(status, report.State)
	for n := range findings {
		f := &findings[n]
		due := f.at
		if f.symptom {
			due = due.Add(grace)
		}
		f.inherited = c.findings == nil && !f.at.IsZero() && due.Before(c.since)
	}
	c.findings, c.state, c.passes = findings, report.State, report.Passes.Count
	return true
}
