package announce

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/notice"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Observation is a cluster after a pass.
type Observation struct {
	// Status is assessed, and has the history and the reverts.
	Status *status.ClusterStatus
	State  *clusterstate.State
	// Current is unset if the pass did not reach the machines, so that only Git's side is known.
	Current bool
	Now     time.Time
}

// Cluster returns what has been announced after an observation, and the messages to send. before is
// nil if nothing was ever announced, and is not modified.
func Cluster(before *clusterstate.Notices, o Observation) (*clusterstate.Notices, []notice.Message) {
	c, after := o.Status, &clusterstate.Notices{}
	var events []event
	after.Events, events = newEvents(before, o)
	if c.Reason == "NoCluster" {
		return after, eventMessages(c.Name, events)
	}
	t := newTracker(cmp.Or(before, after).Problems, o.Now)
	opened := t.observe(findings(o), func(p clusterstate.TrackedProblem) bool { return !o.Current || p.Incident != "" && mayBeHidden(p, c) })
	resolved := t.resolve(func(p clusterstate.TrackedProblem) bool {
		return slices.ContainsFunc(events, func(e event) bool { return e.ends(p) })
	})
	after.Problems = t.problems

	var recovery []notice.Message
	if len(resolved) > 0 {
		var end event
		if n := slices.IndexFunc(events, func(e event) bool { return slices.ContainsFunc(resolved, e.ends) }); n >= 0 {
			end = events[n]
			events = slices.Delete(events, n, n+1)
		}
		recovery = append(recovery, recoveryMessage(c.Name, resolved, end, t.problems))
	}
	messages := append(eventMessages(c.Name, events), recovery...)
	if len(opened) > 0 {
		messages = append(messages, alarmMessage(c.Name, opened))
	}
	return after, messages
}

// findings returns the cluster's problems, except those that [Agent] announces for all clusters.
func findings(o Observation) (list []finding) {
	c := o.Status
	etcdFails := slices.ContainsFunc(c.Problems, func(p status.Problem) bool { return p.Kind == status.KindEtcd })
	for _, p := range c.Problems {
		f := finding{Problem: p, wait: grace}
		switch {
		case p.Kind == status.KindAgent, !o.Current && p.ID != status.RefusedID:
			continue
		case p.Reason == core.WorkloadsWorse:
			continue // The pods may only be slow. Their failure is announced at the timeout.
		case p.Kind == status.KindChange:
			blameCommit(&f, c)
			if len(p.Workloads) > 0 {
				f.context = append([]string{"Health: " + c.Health.Message}, f.context...)
			}
		case p.Kind == status.KindOperation:
			f.wait = 0
			if op := operationOf(p.ID, c); op != nil {
				f.context = []string{describeOperation(*op)}
			}
		case p.Kind == status.KindBackup && (p.Reason == "Failed" || etcdFails):
			f.wait = backupGrace
		case p.Kind == status.KindBackup, p.Kind == status.KindCertificate:
			f.wait = 0
		}
		list = append(list, f)
	}
	return list
}

// blameCommit makes a finding the failure of a commit. If the commit had succeeded, the problem has
// another cause, and is a symptom like any other.
func blameCommit(f *finding, c *status.ClusterStatus) {
	commit := c.Sync.Attempted
	if f.ID != status.RefusedID {
		applied := status.LastApplied(c.History)
		// A later commit may have changed no machine, and a hold stays open while its correction is pending.
		if decided := lastDecided(c); f.Reason == core.WorkloadsRegressed || decided != nil && decided.Result == clusterstate.ResultFailure {
			applied = decided
		}
		if applied == nil || applied.Result == clusterstate.ResultSuccess {
			return
		}
		commit, f.Occurrence = applied.Commit, applied.Hash
		if f.Reason == core.WorkloadsRegressed && c.Sync.Held != nil {
			commit = *c.Sync.Held
		}
	}
	f.wait, f.Title, f.context = 0, fmt.Sprintf("commit %.12s failed", commit.Hash), []string{describeCommit(commit)}
	if success := c.TooManySuspectsSince(); success != "" && f.ID != status.RefusedID {
		f.Title = fmt.Sprintf("one of the commits since %.12s failed", success)
		f.context = nil
	}
}

// lastDecided returns the newest applied commit that has succeeded or failed, or nil.
func lastDecided(c *status.ClusterStatus) *clusterstate.HistoryEntry {
	for n, e := range slices.Backward(c.History) {
		if e.Files != "" && (e.Result == clusterstate.ResultSuccess || e.Result == clusterstate.ResultFailure) {
			return &c.History[n]
		}
	}
	return nil
}

// mayBeHidden reports whether a problem that the assessment no longer lists may not be over.
func mayBeHidden(p clusterstate.TrackedProblem, c *status.ClusterStatus) bool {
	switch status.ProblemKind(p.Kind) {
	case status.KindChange: // A fix is being rolled out.
		return c.Sync.Result != clusterstate.ResultSuccess && c.Sync.Result != clusterstate.ResultObserved
	case status.KindOperation:
		op := operationOf(p.ID, c)
		return op != nil && op.Phase != string(clusterstate.OperationShutDown)
	case status.KindBackup:
		return slices.ContainsFunc(c.Backups, func(b status.BackupStatus) bool {
			return status.BackupID(b.Name) == p.ID && !b.Ready && !b.Suspended && b.Reason != "DrillFailed"
		})
	case status.KindOther: // A cluster or machine shows only one reason at a time.
		if len(p.Machines) == 0 {
			return reason.Status.Of(c.Reason).Severity > reason.Progress
		}
		return slices.ContainsFunc(c.Machines, func(m status.MachineStatus) bool {
			return reason.Status.Of(m.Reason).Is(reason.Down) && slices.Contains(p.Machines, m.Name)
		})
	}
	return false
}

// operationOf returns the unfinished operation that a problem is about, or nil.
func operationOf(id string, c *status.ClusterStatus) *status.OperationStatus {
	return xslices.Find(c.Operations, func(op status.OperationStatus) bool {
		return status.OperationID(op.Name) == id && !clusterstate.OperationPhase(op.Phase).Over()
	})
}
