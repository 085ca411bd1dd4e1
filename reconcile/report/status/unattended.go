package status

import (
	"cmp"
	"time"

	"ichor.maesh.dev/backup/keeper"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/problem/remedy"
)

// markOverdueBackups judges the age of the newest snapshots, as a running agent would.
func (c *ClusterStatus) markOverdueBackups(now time.Time) {
	if c.Reason == "ShutDown" || c.Reason == "NoCluster" {
		return
	}
	for n := range c.Backups {
		b := &c.Backups[n]
		succeeded := b.Ready || b.Reason == "DrillFailed" // Any other reason says why there is no snapshot.
		since, scheduled := b.staleAt()
		if !succeeded || !scheduled || now.Before(since) {
			continue
		}
		v := keeper.Verdict{Reason: "Stale", Message: "a snapshot is overdue, because no agent runs the schedule; the newest is from " + b.LastSuccess}
		b.Ready = false
		b.Reason = v.Reason
		b.Message = v.Message
		b.since = since
	}
}

// unattended reports whether nothing works on the cluster until a person starts a run.
func (c *ClusterStatus) unattended() bool { return c.Freshness != nil && c.Freshness.Agentless }

// unconfirmed reports whether the status has expired, or is current only because its reader stood in for the agent.
func (c *ClusterStatus) unconfirmed() bool {
	return c.stale() || c.Freshness != nil && c.Freshness.AgentDown
}

// unconfirmedProblem says why no process confirms the status.
func (c *ClusterStatus) unconfirmedProblem() Problem {
	f := c.Freshness
	why := diag.Load(cmp.Or(f.Problem, c.Message), f.diagnosis)
	p := AgentProblem(reasonUnknown, display.Cause(why), c.Name)
	p.Remedies = remediesOf(why, reason.Status.Of(reasonUnknown))
	p.Since = f.ConfirmedAt
	switch {
	case f.Observed:
		p.Title = "the agent is down, so no commit is applied and no backup is taken"
	case f.unobservable():
		p.Title = "the machines cannot be observed"
		p.Cause = f.NotObserved
		p.Remedies = []remedy.Remedy{remedy.Do("pass the cluster's identity with --age-identity, and an up-to-date checkout with --fleet")}
	}
	return p
}
