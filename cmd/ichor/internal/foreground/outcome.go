package foreground

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"time"

	"ichor.maesh.dev/internal/failure"
	"ichor.maesh.dev/internal/plural"
	"ichor.maesh.dev/internal/printable"
	"ichor.maesh.dev/internal/reason"
	"ichor.maesh.dev/internal/xslices"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/runop"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// result is how a run of the reconciler ended.
type result struct {
	target  applyTarget
	agreed  agreement
	report  reconcile.Report
	err     error
	started time.Time
	// installed is set if a machine received its first config.
	installed bool
	// logPath is the file with the run's log, or "" if it could not be written.
	logPath string
}

// outcome prints the final status of a run, and returns the error with which the command ends.
func (r *Runner) outcome(ctx context.Context, run result) error {
	report, agreed, started, err := run.report, run.agreed, run.started, run.err
	if err != nil && ctx.Err() == nil {
		return failure.New(err, "run 'ichor apply' again")
	}
	if len(report.Clusters) == 0 && err == nil {
		return failure.Refuse(errors.New(report.Git), "see docs/git.md for how to sign commits")
	}
	if stopped := r.unlisted(report, agreed); stopped != nil && err == nil {
		return stopped
	}
	if r.operations != nil && err == nil && !report.Clusters[0].Blocked {
		if err := r.operationOutcome(report.Clusters[0].Status(r.Clock.Now())); err != nil || agreed.only != nil {
			return err
		}
	}
	var failed, waiting error
	next := "status"
	for _, cluster := range report.Clusters {
		if cluster.Blocked && err == nil {
			failed = cmp.Or(failed, failure.Refuse(fmt.Errorf("%s: %s: %s", cluster.Name, cluster.Ready.Reason, cluster.Ready.Message),
				cmp.Or(reason.Status.Of(cluster.Ready.Reason).RemedyFor(cluster.Name, ""), "run 'ichor apply' again")))
		}
		if cluster.Blocked || cluster.State == nil {
			continue
		}
		c := cluster.Status(r.Clock.Now())
		c.Seal, c.Freshness = "checked", nil
		fmt.Fprintln(r.Out)
		r.Host.PrintStatus(c)
		if b := cluster.State.Bootstrap; b != nil && !b.Done.Before(started) {
			next = fmt.Sprintf("kubeconfig %s --out ~/%[1]s.kubeconfig", c.Name)
		}
		failed = cmp.Or(failed, applyFailure(c, started))
		if c.Sync.Result == statefile.ResultPending {
			waiting = cmp.Or(waiting, fmt.Errorf("%s waits (%s): %s", c.Name, c.Sync.WaitingFor, c.Sync.Message))
		}
		waiting = cmp.Or(waiting, unfinishedOperation(c))
		if err != nil {
			r.warnUnfinished(cluster.State)
		}
	}
	if err != nil {
		cause := "interrupted"
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			cause = fmt.Sprintf("--timeout %s passed", r.Timeout)
		}
		failed, waiting = nil, fmt.Errorf("%s before the work had an outcome", cause)
	}
	if failed == nil && waiting != nil {
		return &WaitError{Err: waiting, Hint: "'ichor apply' or an agent continues from here"}
	}
	if failed == nil {
		if run.installed {
			fmt.Fprintln(r.Err, "If you installed from an ISO, detach it: Talos halts if the firmware boots it again.")
		}
		fmt.Fprintf(r.Err, "Done in %s. Next: %s\n", r.Clock.Since(started).Truncate(time.Second), printable.Text(r.Host.NextCommand(next)))
	}
	return failed
}

// unlistedError ends a run that needs more than its plan listed.
type unlistedError struct{ needed []string }

func (e *unlistedError) Error() string {
	return "the confirmed plan did not list " + plural.List(e.needed, 5)
}

// unlisted returns what the contracts of a run refused, or nil.
func (r *Runner) unlisted(report reconcile.Report, agreed agreement) *unlistedError {
	var needed []string
	for _, cluster := range report.Clusters {
		refused := agreed.contracts[cluster.Name].Refused()
		for _, d := range refused {
			needed = append(needed, fmt.Sprintf("the %s in %s", d, cluster.Name))
		}
		if len(refused) > 0 {
			r.warnUnfinished(cluster.State)
		}
	}
	if needed == nil {
		return nil
	}
	return &unlistedError{needed}
}

// applyFailure returns the failure of the commit, of a backup, or of an operation, or nil.
func applyFailure(c reconcile.ClusterStatus, started time.Time) error {
	if c.Sync.Result == statefile.ResultFailure {
		return failure.Refuse(fmt.Errorf("commit %.12s failed on cluster %s: %s: %s", c.Sync.Attempted.Hash, c.Name, c.Sync.Reason, c.Sync.Message), "")
	}
	for _, p := range c.Problems {
		if p.Kind == "backup" || p.Kind == "operation" {
			return failure.Refuse(fmt.Errorf("%s: %s: %s", c.Name, p.Title, p.Cause), p.Remedy)
		}
	}
	for _, op := range c.Operations {
		if ended, _ := time.Parse(time.RFC3339, op.FinishedAt); op.Phase == string(statefile.OperationRefused) && !ended.Before(started) {
			return failure.Refuse(fmt.Errorf("%s: operation %s is refused: %s", c.Name, op.Name, op.Message), "")
		}
	}
	return nil
}

// warnUnfinished names what an interrupted run leaves on the machines.
func (r *Runner) warnUnfinished(s *statefile.State) {
	for _, line := range reconcile.Unfinished(s) {
		fmt.Fprintf(r.Err, "warning: %s\n", printable.Text(line))
	}
}

// operationOutcome ends a foreground run as following its operation would.
func (r *Runner) operationOutcome(c reconcile.ClusterStatus) error {
	for n, signed := range r.operations {
		op := xslices.Find(c.Operations, func(op reconcile.OperationStatus) bool { return op.Digest == signed.digest })
		if op == nil {
			return &WaitError{Err: fmt.Errorf("%s has not started: %s", signed.name, c.Message), Hint: "resolve that, and run 'ichor apply'"}
		}
		if op.Phase == string(statefile.OperationCancelled) { // The progress lines omit a message's advice.
			return failure.Refuse(fmt.Errorf("%s was cancelled: %s", op.Name, op.Message), "")
		}
		if err := r.reportOperation(c.Name, op); err != nil || n == 0 && op.Kind != string(schema.OperationResume) {
			return err
		}
	}
	return nil
}

// reportOperation returns nil if an operation has succeeded, and prints how to continue one that has not.
func (c Console) reportOperation(cluster string, op *reconcile.OperationStatus) error {
	switch statefile.OperationPhase(op.Phase) {
	case statefile.OperationCompleted, statefile.OperationShutDown:
		return nil
	case statefile.OperationPending, statefile.OperationRunning:
		return &WaitError{Err: fmt.Errorf("%s waits: %s", op.Name, op.Message), Hint: "resolve that, and run 'ichor apply'"}
	case statefile.OperationPaused:
		fmt.Fprintln(c.Err, "To resume or cancel it:")
		for _, command := range runop.Next(cluster, *op) {
			fmt.Fprintf(c.Err, "  %s\n", printable.Text(ForTyping(command)))
		}
	case statefile.OperationRefused:
		if way := reason.Refusal.Of(op.FailureReason).Remedy; way != "" {
			fmt.Fprintf(c.Err, "  → %s\n", way)
		}
	}
	return ErrReported
}

var digestFlag = regexp.MustCompile(` --digest \w+`)

// ForTyping drops the digest, which the command finds in Git or the state. JSON keeps it, so that a
// program can run the command with neither.
func ForTyping(command string) string { return digestFlag.ReplaceAllString(command, "") }
