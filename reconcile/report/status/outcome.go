package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Sync is whether a cluster matches Git: the outcome of the newest commit that the agent has seen.
type Sync struct {
	clusterstate.CommitOutcome
	Attempted clusterstate.Commit `json:"attempted"`
	// LastSuccessful is nil if no commit is known to have succeeded.
	LastSuccessful *clusterstate.Commit `json:"lastSuccessful"`
	// Held is the commit that goes no further because workloads are worse, or nil. It may be older than Attempted.
	Held *clusterstate.Commit `json:"held,omitempty"`
	// Failed is the newest commit behind a failure, or nil if that is Attempted or is not known.
	Failed *clusterstate.Commit `json:"failed,omitempty"`
	// WaitingFor is the reason or condition that keeps a pending commit from succeeding.
	WaitingFor string `json:"waitingFor,omitempty"`
	// LastReported is the result before the status expired. It is empty while the status is current.
	LastReported clusterstate.Result `json:"lastReported,omitempty"`
}

// Undecided reports whether the commit is pending, or its result is unknown because the status has expired.
func (s Sync) Undecided() bool {
	return s.Result == clusterstate.ResultPending || s.Result == resultUnknown
}

// Commit returns a commit with its subject and author, if they are known.
func (c *ClusterStatus) Commit(hash string) clusterstate.Commit {
	if n := c.position(hash); n >= 0 {
		return c.Branch.Commits[n]
	}
	if entry := c.entryOf(hash); entry != nil && entry.Hash == hash {
		return entry.Commit
	}
	return clusterstate.Commit{Hash: hash}
}

// position returns a commit's distance from the head of the branch, or -1 if that is not known.
func (c *ClusterStatus) position(hash string) int {
	if c.Branch == nil {
		return -1
	}
	return slices.IndexFunc(c.Branch.Commits, func(commit clusterstate.Commit) bool { return commit.Hash == hash })
}

// entryOf returns the newest history entry of a commit, or of one that arrived with it, or nil.
func (c *ClusterStatus) entryOf(hash string) *clusterstate.HistoryEntry {
	for n, entry := range slices.Backward(c.History) {
		if (entry.Hash == hash || entry.Tip == hash) && hash != "" && entry.Upgrade == "" {
			return &c.History[n]
		}
	}
	return nil
}

// OutcomeOf returns how a commit has turned out for the cluster. It is pure, and the only place that
// decides this. Success means that the nodes have shown what the commit declares.
func (c *ClusterStatus) OutcomeOf(hash string) clusterstate.CommitOutcome {
	refused, entry := c.Revision.Refused, c.entryOf(hash)
	at, applied, observed := c.position(hash), c.position(c.Revision.Applied), c.position(c.Revision.Observed)
	switch {
	case refused != nil && refused.Commit == hash:
		return outcome(clusterstate.ResultFailure, "RevisionRefused", strings.Join(refused.Findings, "; "))
	case hash == c.Revision.Applied && hash != "":
		return c.appliedOutcome()
	case entry != nil && entry.WasReverted():
		return outcome(clusterstate.ResultFailure, entry.Reason, entry.Message)
	case entry != nil && entry.WasPassedOver():
		return entry.CommitOutcome
	case entry != nil && c.awaitsHistory(entry):
		return outcome(clusterstate.ResultPending, "", "the agent has yet to record whether it has landed")
	case entry != nil && entry.Result != clusterstate.ResultPending:
		return entry.CommitOutcome
	case entry != nil, applied >= 0 && at > applied:
		return outcome(clusterstate.ResultSuperseded, "", fmt.Sprintf("the cluster has moved on to commit %.12s", c.Revision.Applied))
	case refused != nil && observed >= 0 && at > observed:
		return outcome(clusterstate.ResultFailure, "RevisionRefused", fmt.Sprintf("it was skipped, and commit %.12s after it is refused too", refused.Commit))
	case c.stale():
		return outcome(clusterstate.ResultPending, c.Reason, c.Message)
	}
	return outcome(clusterstate.ResultPending, "", cmp.Or(c.Revision.Problem, fmt.Sprintf("the agent has not applied it yet, and is at commit %.12s", c.Revision.Observed)))
}

// awaitsHistory reports whether the history is behind a success of the applied commit, which may have reverted the entry's.
func (c *ClusterStatus) awaitsHistory(entry *clusterstate.HistoryEntry) bool {
	undecided := entry.Result == clusterstate.ResultPending || entry.Result == clusterstate.ResultSuperseded
	if !undecided || !entry.LandedAt.IsZero() || entry.Tip == c.Revision.Applied || c.Reason == "NoCluster" {
		return false
	}
	newest := LastApplied(c.History)
	return newest != nil && newest.Result != clusterstate.ResultSuccess && c.appliedOutcome().Result == clusterstate.ResultSuccess
}

// appliedOutcome returns the outcome of the applied commit.
func (c *ClusterStatus) appliedOutcome() clusterstate.CommitOutcome {
	if c.Reason == "NoCluster" {
		return outcome(clusterstate.ResultSuccess, c.Reason, c.Message)
	}
	if p := c.failingProblem(); p != nil {
		return c.failureBy(*p)
	}
	if c.Observing && !c.stale() {
		return outcome(clusterstate.ResultObserved, "", "the cluster is in observe mode, so no machine is changed")
	}
	deferred := c.deferredChange()
	changing := deferred.Result != "" || c.Rollout != nil || c.Upgrade != nil || slices.ContainsFunc(c.Machines, MachineStatus.outOfSync)
	switch last := c.Sync.LastSuccessful; {
	case !c.stale() && !changing && (c.Ready || last != nil && last.Hash == c.Revision.Applied): // A later fault is one of health.
		return outcome(clusterstate.ResultSuccess, "", c.doubts())
	case c.Ready:
		return c.wait()
	}
	pending := outcome(clusterstate.ResultPending, c.Reason, c.Message)
	if w := c.wait(); reason.Status.Of(w.Reason).Severity > reason.Progress && w.Reason != c.Reason {
		pending.Message += "; " + w.Message
	}
	return pending
}

// failingProblem returns the problem that fails the applied commit, or nil.
func (c *ClusterStatus) failingProblem() *Problem {
	return xslices.Find(c.reportedProblems(), func(p Problem) bool {
		return p.Kind == KindChange && (p.Reason != core.WorkloadsRegressed || c.blamedForWorkloads())
	})
}

// failureBy returns the outcome of a commit that a problem fails.
func (c *ClusterStatus) failureBy(p Problem) clusterstate.CommitOutcome {
	renderer := remedy.Renderer{Cluster: c.Name}
	if isHold(p) {
		renderer.Commits = shortHashes(c.commitsToRevert(p))
	}
	unlisted := c.TooManySuspectsSince() != "" || len(c.unlistedSuspects(c.History)) > 0
	if len(renderer.Commits) == 0 && unlisted {
		renderer.RevertText = c.describeRevert(p, nil)
	}
	return outcome(clusterstate.ResultFailure, p.Reason, display.TextFor(p.message, renderer))
}

// doubts returns the losses that a success accepts, and what it leaves in doubt, or "".
func (c *ClusterStatus) doubts() string {
	var untested grouper
	for _, m := range c.Machines {
		if condition := m.condition(core.ConditionPathUntested); condition != nil {
			untested.add(condition.Type, m.Name, condition.Message)
		}
	}
	var parts []string
	if pods := c.doubtfulPods(); pods != "" {
		parts = append(parts, pods)
	}
	for _, group := range untested.groups {
		parts = append(parts, "on "+plural.List(group.Machines, 3)+", "+group.Message)
	}
	return strings.Join(parts, "; ")
}

// doubtfulPods returns the doubts about workloads, or "".
func (c *ClusterStatus) doubtfulPods() string {
	var messages []string
	for _, m := range c.Machines {
		for _, kind := range []string{core.WorkloadLossAccepted, core.FailingPodsVanished, core.FailingPodExcused, core.NewPodsUntested} {
			if condition := m.condition(kind); condition != nil {
				messages = append(messages, condition.Message)
			}
		}
	}
	return plural.List(messages, 3)
}

// blamedForWorkloads is false for a commit that reverts a regression, or has yet to try to repair it.
func (c *ClusterStatus) blamedForWorkloads() bool {
	return slices.ContainsFunc(c.Machines, func(m MachineStatus) bool {
		condition := m.condition(core.WorkloadsRegressed)
		return condition != nil && condition.Reason == condition.Type
	})
}

// deferredChange returns the first condition of a change that is not in effect, or the zero value.
func (c *ClusterStatus) deferredChange() clusterstate.CommitOutcome {
	for _, m := range c.Machines {
		for _, condition := range m.otherConditions() {
			if condition.Status && m.member() && slices.Contains(core.NotInEffect, condition.Type) {
				return outcome(clusterstate.ResultPending, condition.Type, m.Name+": "+condition.Message)
			}
		}
	}
	return clusterstate.CommitOutcome{}
}

// wait returns what the applied commit waits for: the cluster's reason or, if that only counts
// machines, the reason of the one that needs the most attention.
func (c *ClusterStatus) wait() clusterstate.CommitOutcome {
	if c.Ready {
		return cmp.Or(c.deferredChange(), outcome(clusterstate.ResultPending, "Upgrading", "an upgrade has not finished"))
	}
	m := c.worstMachine()
	switch {
	case m == nil:
		return outcome(clusterstate.ResultPending, c.Reason, c.Message)
	case reason.Status.Of(m.Reason).Severity == reason.Progress && c.Rollout != nil:
		return outcome(clusterstate.ResultPending, "RollingOut", m.Message) // The machines take turns, which is one wait.
	}
	return outcome(clusterstate.ResultPending, m.Reason, m.Message)
}

// worstMachine returns the first of the machines that need the most attention. It is nil unless the
// cluster's reason only counts machines.
func (c *ClusterStatus) worstMachine() (worst *MachineStatus) {
	if c.Reason != "MachinesNotReady" {
		return nil
	}
	highest := reason.None
	for n, m := range c.Machines {
		if severity := reason.Status.Of(m.Reason).Severity; m.member() && severity > highest {
			worst, highest = &c.Machines[n], severity
		}
	}
	return worst
}

// fails reports whether a reason fails the applied commit. A signed repair stops the work that waits
// for its machine, so there is no verdict while an operation on that machine runs.
func (c *ClusterStatus) fails(why string) bool {
	return reason.Status.Of(why).Is(reason.FailsCommit) && !slices.ContainsFunc(c.Operations, func(op OperationStatus) bool {
		return op.Phase == string(clusterstate.OperationRunning) && op.Action != "" &&
			(c.Rollout != nil && c.Rollout.Machine == op.Target || c.Upgrade != nil && c.Upgrade.Machine == op.Target || slices.Contains(c.InFlight, op.Target))
	})
}

func (m MachineStatus) outOfSync() bool { return reason.Status.Of(m.Reason).Is(reason.OutOfSync) }

func outcome(result clusterstate.Result, reason, message string) clusterstate.CommitOutcome {
	return clusterstate.CommitOutcome{Result: result, Reason: reason, Message: message}
}
