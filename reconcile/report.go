package reconcile

import (
	"time"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
)

// Report is the status of each cluster, as this process last observed it.
type Report struct {
	// Git is why the repository is unreadable. It is empty on success and before the first poll.
	Git string
	// Rewound means that the repository answers, and Git describes a force-push.
	Rewound bool
	// Newest is the newest revision that is known; nil when none is.
	Newest *gitsource.Revision
	// Leases holds this agent's view of each shard's lease.
	Leases   []statefile.LeaseStatus
	Clusters []ClusterReport
}

// ClusterReport is one cluster in a Report.
type ClusterReport struct {
	Name string
	// Ready is the state's Ready condition, or the reason why the cluster cannot be reconciled.
	Ready readout.Shown
	// Blocked is set if the pass ended before a decision. Ready has the reason.
	Blocked bool
	// State is the state last read or written, or nil. Its revision is the current one, even if that
	// is not stored yet. It is shared and must not be modified.
	State *clusterstate.State
	// Lease is the lease of the cluster's shard.
	Lease statefile.LeaseStatus
	// Heartbeat is this agent's own; nil if its lease does not keep one.
	Heartbeat *statefile.Heartbeat
	// Passes counts the passes of this process.
	Passes PassCount
	// Compared is when this process last compared each machine with its desired state. It is shared
	// and must not be modified.
	Compared map[string]time.Time
	// History and Reverts are nil unless this process manages the cluster. They are shared and must
	// not be modified.
	History, Reverts []clusterstate.HistoryEntry
	// Logs are those that this process has read. They are not stored, and must not be modified.
	Logs []ComponentLog
	// GivesUpAt is when a foreground run stops waiting unless there is progress, or zero.
	GivesUpAt time.Time

	// historyProblem is why the history is not being kept, or "".
	historyProblem string
	// queued are the signed operations that this process has read and has not admitted.
	queued []status.QueuedOperation
}

// PassCount counts the reconcile passes of a cluster.
type PassCount struct {
	// Count is the number of passes, including failed ones, and Spent is their total duration.
	Count uint64
	Spent time.Duration
	// LastWhole is the end of the last pass that reached a decision, or zero.
	LastWhole time.Time
}

// Report returns the latest report.
func (a *Agent) Report() Report {
	newest, gitProblem := a.branch.head()
	report := Report{Git: gitProblem, Newest: newest}
	report.Rewound = a.branch.forcePush() != nil
	a.mu.Lock()
	if report.Git == "" && len(a.workers) == 0 { // no cluster says it
		report.Git = a.untrusted
	}
	a.mu.Unlock()
	for _, lease := range a.leases {
		report.Leases = append(report.Leases, lease.Status())
	}
	for _, w := range a.current() {
		report.Clusters = append(report.Clusters, a.reportOf(w))
	}
	return report
}

func (a *Agent) reportOf(w *worker) ClusterReport {
	cluster := w.report()
	cluster.Lease = a.leaseOf(w.name).Status()
	if lease, is := a.leaseOf(w.name).(progressLease); is {
		cluster.Heartbeat = &statefile.Heartbeat{Progress: w.reports.progress(), Lease: cluster.Lease, RenewedAt: lease.RenewedAt(), Branch: a.branch.described.Load(), Runner: a.runner}
	}
	return cluster
}

// Status returns the cluster's status, expired if it is too old at now.
func (c ClusterReport) Status(now time.Time) status.ClusterStatus {
	if c.State == nil {
		return status.WithoutRecord(c.Name, c.Ready)
	}
	result := status.StatusOf(c.State, &c.Lease)
	if c.Heartbeat != nil {
		result.Freshness = status.FreshnessOf(c.State, *c.Heartbeat, now)
		status.AddHeartbeat(&result, *c.Heartbeat)
	}
	if len(c.queued) > 0 {
		result.AddQueued(c.queued, now)
		result.Assess()
	}
	result = result.Expire(0)
	if c.Blocked {
		result.Block(c.Ready)
	}
	return result
}
