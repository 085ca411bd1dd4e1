package status

import (
	"slices"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
)

// WithoutRecord returns the status of a cluster in Git that has no state, with the reason for that.
func WithoutRecord(name string, why readout.Shown) ClusterStatus {
	c := ClusterStatus{
		Name: name, Seal: "not checked: the state has not been read",
		Machines: []MachineStatus{}, Backups: []BackupStatus{}, Operations: []OperationStatus{},
	}
	c.Block(why)
	return c
}

// Unreadable returns the status of a cluster whose state has never been read.
func Unreadable(name string, err error) ClusterStatus {
	why := readout.Shown{Reason: "StateUnavailable"}
	why.SetMessage(diag.New(err.Error()))
	c := WithoutRecord(name, why)
	c.Freshness = &Freshness{}
	return c
}

// Block records why the agent's last pass has ended before a decision, which the state cannot show.
func (c *ClusterStatus) Block(why readout.Shown) {
	c.Ready = false
	c.Reason = why.Reason
	c.Message = why.Message
	c.diagnosis = why.Diagnosis
	c.since = why.Since
	c.standstill = nil
	observed := c.Freshness != nil && c.Freshness.Observed
	if reason.Status.Of(why.Reason).Is(reason.NeedsOperator) && !observed {
		c.forgetHealth()
	}
	c.Assess()
}

// forgetHealth drops what an earlier agent has seen of the machines.
func (c *ClusterStatus) forgetHealth() {
	c.unobserved = true
	c.Machines = slices.Clone(c.Machines)
	for n := range c.Machines {
		c.Machines[n].Healthy = false
		c.Machines[n].HealthUnknown = true
	}
}

// BlockedBy returns what an agent publishes after a failed pass at a commit, or nil. A failure that may pass is left
// out if an earlier pass has worked, because that status still holds until it expires.
func BlockedBy(why readout.Shown, commit string, hasWorked bool) *statefile.Blocked {
	info := reason.Status.Of(why.Reason)
	if !info.Is(reason.StopsAgent) || hasWorked && !info.Is(reason.NeedsOperator) {
		return nil
	}
	return &statefile.Blocked{Reason: why.Reason, Message: why.Message, Diagnosis: why.Diagnosis, Commit: commit}
}

// addBlock adds what a running agent has published about a cluster that it cannot manage.
func (c *ClusterStatus) addBlock(b *statefile.Blocked) {
	c.blockedAt = b.Commit
	c.Block(readout.Shown{Reason: b.Reason, Message: b.Message, Diagnosis: b.Diagnosis})
}

// HasReached reports whether the verdict is about a commit or a later one.
func (c *ClusterStatus) HasReached(commit string) bool {
	if commit == c.Revision.Applied || commit == c.blockedAt {
		return commit != ""
	}
	return c.OutcomeOf(commit).Result != clusterstate.ResultPending
}

// notStarted is the reason of a cluster that only the reader's checkout knows.
func notStarted() (why readout.Shown) {
	why.Reason = "Starting"
	why.SetMessage(diag.New("it has no state yet, so no agent or run has read it; if it uses another state, name the clusters of this one"))
	return why
}
