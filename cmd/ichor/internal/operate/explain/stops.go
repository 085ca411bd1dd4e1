package explain

import (
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// OfVerdict returns the stop of a cluster whose verdict is not ok.
func OfVerdict(c status.ClusterStatus) Stop {
	if c.Sync.Result == clusterstate.ResultFailure {
		return FailedCommit(c)
	}
	fault := c.Fault()
	if c.Sync.Undecided() && (fault == nil || waitExplains(c.Sync.WaitingFor, *fault)) {
		return pendingCommit(c)
	}
	if fault != nil {
		stop := OfProblem(c, *fault)
		if fault.Degrades {
			stop.Problem.Remedies = thenApply(c, fault.Remedies)
		}
		return stop
	}
	for _, op := range c.Operations {
		if op.Phase == string(clusterstate.OperationPending) || op.Phase == string(clusterstate.OperationRunning) {
			return Operation(c, op)
		}
	}
	remedies := c.Diagnose().Remedies()
	if len(remedies) == 0 {
		remedies = reason.Status.Of(c.Verdict.Reason).Remedies
	}
	return Stop{
		Cluster: c, Headline: fmt.Sprintf("%s waits (%s)", c.Name, c.Verdict.Reason),
		Problem: status.Problem{Cause: c.Verdict.Message, Remedies: thenApply(c, c.Renderer("").Complete(remedies))},
	}
}

// waitExplains reports whether a commit's wait names a machine's fault, or the step that repairs it.
func waitExplains(wait string, fault status.Problem) bool {
	if wait == "" || fault.Kind == "agent" {
		return false
	}
	return fault.Degrades || fault.Reason == wait
}

// FailedCommit returns the stop of a cluster whose newest commit has failed.
func FailedCommit(c status.ClusterStatus) Stop {
	stop := Stop{Cluster: c, Headline: fmt.Sprintf("commit %.12s failed on cluster %s: %s", c.Sync.Attempted.Hash, c.Name, c.Sync.Reason)}
	if held := c.Sync.Held; held != nil && held.Hash != c.Sync.Attempted.Hash && c.Sync.Reason == "WorkloadsRegressed" {
		stop.Headline = fmt.Sprintf("commit %.12s is held on cluster %s, so commit %.12s failed too: %s", held.Hash, c.Name, c.Sync.Attempted.Hash, c.Sync.Reason)
	} else if failed := c.Sync.Failed; failed != nil {
		stop.Headline = fmt.Sprintf("commit %.12s failed on cluster %s: %s", failed.Hash, c.Name, c.Sync.Reason)
	} else if success := c.FailsOneOfManySince(); success != "" {
		stop.Headline = fmt.Sprintf("one of the commits since %.12s failed on cluster %s: %s", success, c.Name, c.Sync.Reason)
	}
	stop.Problem = status.Problem{Cause: c.Sync.Message}
	if p := xslices.Find(c.Problems, func(p status.Problem) bool { return p.Reason == c.Sync.Reason }); p != nil {
		stop.Problem = *p
	}
	if failedSinceAdoption(c) && len(stop.Problem.Remedies) > 1 {
		stop.Problem.Remedies = xslices.Filter(stop.Problem.Remedies, func(r remedy.Remedy) bool {
			return len(r.Steps) == 0 || !strings.HasPrefix(r.Steps[0].Text, remedy.Revert.Steps[0].Text)
		})
	}
	stop.Problem.Remedies = remedy.Merge(stop.Problem.Remedies, reachRemedies(c, stop.Problem.Machines))
	return stop
}

// reachRemedies returns the likeliest remedy for each of the machines that is unreachable, such as
// a step at its console. An ending shows only the titles of other problems, and no commit reaches such a machine.
func reachRemedies(c status.ClusterStatus, machines []string) (remedies []remedy.Remedy) {
	for _, p := range c.Problems {
		if p.Reason == "Unreachable" && len(p.Remedies) > 0 && slices.Contains(machines, p.Subject.Name) {
			remedies = append(remedies, p.Remedies[0])
		}
	}
	return remedies
}

// failedSinceAdoption reports whether an adopted cluster has no successful commit to return to.
// Its newest commit may add only the adoption, so reverting that would change no setting.
func failedSinceAdoption(c status.ClusterStatus) bool {
	adoption := xslices.Find(c.Operations, func(op status.OperationStatus) bool {
		return schema.OperationKind(op.Kind).IsAdoption()
	})
	hasSuspects := c.Suspects != nil && len(c.Suspects.Commits) > 0
	return adoption != nil && c.Sync.LastSuccessful == nil && !hasSuspects
}

// pendingCommit returns the stop of a cluster whose newest commit waits.
func pendingCommit(c status.ClusterStatus) Stop {
	stop := Stop{Cluster: c, Headline: fmt.Sprintf("%s waits (%s)", c.Name, c.Sync.WaitingFor)}
	stop.Problem = status.Problem{Cause: c.Sync.Message}
	if c.WaitsOn != nil {
		stop.Problem = *c.WaitsOn
	}
	stop.Problem.Remedies = thenApply(c, stop.Problem.Remedies)
	return stop
}

// Blocked returns the stop of a run that could not reconcile a cluster.
func Blocked(report reconcile.ClusterReport) Stop {
	c := status.ClusterStatus{Name: report.Name, Runner: remedy.NoAgent}
	remedies := c.Renderer("").Complete(reason.Status.Of(report.Ready.Reason).Remedies)
	return Stop{
		Headline: report.Name + ": " + report.Ready.Reason,
		Problem:  status.Problem{Cause: display.Cause(report.Ready.Diagnose()), Remedies: thenApply(c, remedies)},
	}
}

// OfProblem returns the stop for one of a cluster's problems.
func OfProblem(c status.ClusterStatus, p status.Problem) Stop {
	return Stop{Cluster: c, Headline: c.Name + ": " + p.Title, Problem: p}
}

// Operation returns the stop of an operation that has not succeeded.
func Operation(c status.ClusterStatus, op status.OperationStatus) Stop {
	for _, p := range c.Problems {
		if p.Kind == "operation" && p.Subject.Name == op.Name {
			return OfProblem(c, p)
		}
	}
	message := op.Diagnose()
	p := status.Problem{Title: fmt.Sprintf("operation %s is %s", op.Name, strings.ToLower(op.Phase)), Cause: display.Cause(message)}
	switch clusterstate.OperationPhase(op.Phase) {
	case clusterstate.OperationRefused:
		p.Remedies = c.Renderer("").Complete(reason.Refusal.Of(op.FailureReason).Remedies)
	case clusterstate.OperationPaused: // A status that has expired lists no problem for it.
		p.Remedies = c.Renderer("").Complete(op.PauseRemedies())
	case clusterstate.OperationCancelled:
		p.Title = op.Name + " was cancelled"
	case clusterstate.OperationPending, clusterstate.OperationRunning:
		p.Title = op.Name + " waits"
		p.Remedies = thenApply(c, c.Renderer("").Complete(message.Remedies()))
	}
	return OfProblem(c, p)
}

// thenApply continues the work after each remedy that does not, because without an agent nothing else would.
func thenApply(c status.ClusterStatus, remedies []remedy.Remedy) []remedy.Remedy {
	if c.Runner != remedy.NoAgent {
		return remedies
	}
	apply := remedy.Apply.Bind(remedy.Cluster, c.Name)
	if len(remedies) == 0 {
		return []remedy.Remedy{apply.When("to continue from here")}
	}
	return xslices.Map(remedies, func(r remedy.Remedy) remedy.Remedy {
		if r.Steps[len(r.Steps)-1].Kind == remedy.KindAction {
			return r.Then(apply)
		}
		return r
	})
}
