package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/reason"
	"ichor.maesh.dev/statefile"
)

// Sync is whether a cluster matches Git: the outcome of the newest commit that the agent has seen.
type Sync struct {
	statefile.CommitOutcome
	Attempted statefile.Commit `json:"attempted"`
	// LastSuccessful is nil if no commit is known to have succeeded.
	LastSuccessful *statefile.Commit `json:"lastSuccessful"`
}

// notInEffect are the conditions of a Ready machine that does not run all that Git declares.
var notInEffect = []string{"UpgradePending", "Ahead", "NotInEffect"}

// Assess derives Health and Sync from the other fields. Call it after changing those.
func (c *ClusterStatus) Assess() {
	attempted := c.Revision.Applied
	if r := c.Revision.Refused; r != nil {
		attempted = r.Commit
	}
	c.Health, c.Sync.Attempted, c.Sync.CommitOutcome = c.health(), c.Commit(attempted), c.OutcomeOf(attempted)
	if c.Sync.Result == statefile.ResultSuccess {
		c.Sync.LastSuccessful = new(c.Sync.Attempted)
	}
}

// Commit returns a commit with its subject and author, if they are known.
func (c *ClusterStatus) Commit(hash string) statefile.Commit {
	if n := c.position(hash); n >= 0 {
		return c.Branch.Commits[n]
	}
	if entry := c.entryOf(hash); entry != nil {
		return entry.Commit
	}
	return statefile.Commit{Hash: hash}
}

// position returns a commit's distance from the head of the branch, or -1 if that is not known.
func (c *ClusterStatus) position(hash string) int {
	if c.Branch == nil {
		return -1
	}
	return slices.IndexFunc(c.Branch.Commits, func(commit statefile.Commit) bool { return commit.Hash == hash })
}

// entryOf returns the newest history entry of a commit, or nil.
func (c *ClusterStatus) entryOf(hash string) *statefile.HistoryEntry {
	for n, entry := range slices.Backward(c.History) {
		if entry.Hash == hash && entry.Upgrade == "" {
			return &c.History[n]
		}
	}
	return nil
}

// OutcomeOf returns how a commit has turned out for the cluster. It is pure, and the only place that
// decides this. Success means that the nodes have shown what the commit declares.
func (c *ClusterStatus) OutcomeOf(hash string) statefile.CommitOutcome {
	refused, entry := c.Revision.Refused, c.entryOf(hash)
	at, applied, observed := c.position(hash), c.position(c.Revision.Applied), c.position(c.Revision.Observed)
	switch {
	case refused != nil && refused.Commit == hash:
		return outcome(statefile.ResultFailure, "RevisionRefused", strings.Join(refused.Findings, "; "))
	case hash == c.Revision.Applied && hash != "":
		return c.appliedOutcome()
	case entry != nil && entry.Result != statefile.ResultPending:
		return entry.CommitOutcome
	case entry != nil, applied >= 0 && at > applied:
		return outcome(statefile.ResultSuperseded, "", fmt.Sprintf("the cluster has moved on to commit %.12s", c.Revision.Applied))
	case refused != nil && observed >= 0 && at > observed:
		return outcome(statefile.ResultFailure, "RevisionRefused", fmt.Sprintf("it was skipped, and commit %.12s after it is refused too", refused.Commit))
	case c.stale():
		return outcome(statefile.ResultPending, c.Reason, c.Message)
	}
	return outcome(statefile.ResultPending, "", cmp.Or(c.Revision.Problem, fmt.Sprintf("the agent has not applied it yet, and is at commit %.12s", c.Revision.Observed)))
}

// appliedOutcome returns the outcome of the applied commit.
func (c *ClusterStatus) appliedOutcome() statefile.CommitOutcome {
	if c.Reason == "NoCluster" {
		return outcome(statefile.ResultSuccess, c.Reason, c.Message)
	}
	if c.fails(c.Reason) {
		return outcome(statefile.ResultFailure, c.Reason, c.Message)
	}
	var waiting statefile.CommitOutcome
	for _, m := range c.Machines {
		if c.fails(m.Reason) {
			return outcome(statefile.ResultFailure, m.Reason, m.Message)
		}
		for _, condition := range m.otherConditions() {
			if waiting.Result == "" && condition.Status && m.member() && slices.Contains(notInEffect, condition.Type) {
				waiting = outcome(statefile.ResultPending, condition.Type, m.Name+": "+condition.Message)
			}
		}
	}
	changing := waiting.Result != "" || c.Rollout != nil || c.Upgrade != nil || slices.ContainsFunc(c.Machines, MachineStatus.outOfSync)
	switch last := c.Sync.LastSuccessful; {
	case !c.stale() && !changing && (c.Ready || last != nil && last.Hash == c.Revision.Applied): // A later fault is one of health.
		return outcome(statefile.ResultSuccess, "", "")
	case !c.Ready:
		return outcome(statefile.ResultPending, c.Reason, c.Message)
	}
	return cmp.Or(waiting, outcome(statefile.ResultPending, "Upgrading", "an upgrade has not finished"))
}

// fails reports whether a reason fails the applied commit. A signed repair stops the work that waits
// for its machine, so there is no verdict while an operation on that machine runs.
func (c *ClusterStatus) fails(why string) bool {
	return reason.Status.Of(why).Is(reason.FailsCommit) && !slices.ContainsFunc(c.Operations, func(op OperationStatus) bool {
		return op.Phase == string(statefile.OperationRunning) && op.Action != "" &&
			(c.Rollout != nil && c.Rollout.Machine == op.Target || c.Upgrade != nil && c.Upgrade.Machine == op.Target)
	})
}

func (m MachineStatus) outOfSync() bool { return reason.Status.Of(m.Reason).Is(reason.OutOfSync) }

func outcome(result statefile.Result, reason, message string) statefile.CommitOutcome {
	return statefile.CommitOutcome{Result: result, Reason: reason, Message: message}
}
