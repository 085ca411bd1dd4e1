package foreground

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"ichor.maesh.dev/cmd/ichor/internal/operate/explain"
	"ichor.maesh.dev/cmd/ichor/internal/screen"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// result is how a run of the reconciler ended.
type result struct {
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
		return failure.Refuse(errors.New(report.Git), "see docs/security.md#signed-commits for how to sign commits")
	}
	if stopped := r.unlisted(report, agreed); stopped != nil && err == nil {
		return stopped
	}
	if err != nil {
		return r.interrupted(ctx, report)
	}
	if r.operations != nil && !report.Clusters[0].Blocked {
		if err := r.operationOutcome(run); err != nil || agreed.only != nil {
			return err
		}
	}
	var failed, waiting []explain.Stop
	next := "status"
	for _, cluster := range report.Clusters {
		if cluster.Blocked {
			failed = append(failed, explain.Blocked(cluster))
		}
		if cluster.Blocked || cluster.State == nil {
			continue
		}
		c := cluster.Status(r.Clock.Now())
		verdict, stop := endOfRun(c, started)
		switch verdict {
		case status.VerdictFault:
			stop.Logs = cluster.Logs
			failed = append(failed, stop)
		case status.VerdictPending:
			waiting = append(waiting, stop)
		}
		if r.Verbose || verdict == status.VerdictOK {
			r.printStatus(c)
		}
		if b := cluster.State.Bootstrap; b != nil && !b.Done.Before(started) {
			next = fmt.Sprintf("kubeconfig %s --out ~/%[1]s.kubeconfig", c.Name)
		}
	}
	if len(failed) > 0 {
		return failure.Refuse(&explain.Ending{Stops: append(waiting, failed...), LogPath: run.logPath}, "")
	}
	if len(waiting) > 0 {
		return &WaitError{Err: &explain.Ending{Stops: waiting}}
	}
	if run.installed {
		fmt.Fprintln(r.Err, "If you installed from an ISO, detach it: Talos halts if the firmware boots it again.")
	}
	fmt.Fprintf(screen.Verbatim(r.Err), "Done in %s. Next: %s\n", r.Clock.Since(started).Truncate(time.Second), printable.Text(r.Host.NextCommand(next)))
	return nil
}

func (r *Runner) printStatus(c status.ClusterStatus) {
	c.Seal = "checked"
	c.Freshness = nil
	fmt.Fprintln(r.Out)
	r.Host.PrintStatus(c)
}

// interrupted ends a run after Ctrl-C or its timeout.
func (r *Runner) interrupted(ctx context.Context, report reconcile.Report) error {
	var known []status.OperationStatus
	settling := 0
	var fault *status.Problem
	for _, cluster := range report.Clusters {
		if cluster.Blocked || cluster.State == nil {
			continue
		}
		c := cluster.Status(r.Clock.Now())
		r.printStatus(c)
		r.warnUnfinished(cluster.State)
		known = append(known, c.Operations...)
		fault = cmp.Or(fault, c.Fault())
		if !c.SettlesAt().IsZero() {
			settling++
		}
	}
	cause := r.whyStopped(ctx)
	if open := openOperations(known, r.operations); len(open) > 0 {
		return interruptedOperations(cause, open)
	}
	if fault != nil && len(r.operations) == 0 {
		return failure.Refuse(fmt.Errorf("%s before the work had an outcome, and there is a fault: %s", cause, fault.Title), "'ichor apply' or an agent continues from here")
	}
	if settling > 0 && settling == len(report.Clusters) {
		return &WaitError{Err: fmt.Errorf("%s after the last machine; only the workload check is left", cause), Hint: "'ichor apply' or an agent finishes it"}
	}
	return &WaitError{Err: fmt.Errorf("%s before the work had an outcome", cause), Hint: "'ichor apply' or an agent continues from here"}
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

// endOfRun returns a cluster's verdict, and its cause unless it is ok. An operation that this run has refused is a fault too.
func endOfRun(c status.ClusterStatus, started time.Time) (status.VerdictStatus, explain.Stop) {
	for _, op := range c.Operations {
		ended, _ := time.Parse(time.RFC3339, op.FinishedAt)
		refused := op.Phase == string(clusterstate.OperationRefused) && !ended.Before(started)
		if refused && c.Sync.Result != clusterstate.ResultFailure {
			return status.VerdictFault, explain.Operation(c, op)
		}
	}
	if c.Verdict.Status == status.VerdictOK {
		return status.VerdictOK, explain.Stop{}
	}
	return c.Verdict.Status, explain.OfVerdict(c)
}

// warnUnfinished names what an interrupted run leaves on the machines.
func (r *Runner) warnUnfinished(s *clusterstate.State) {
	for _, line := range reconcile.Unfinished(s) {
		fmt.Fprintf(r.Err, "warning: %s\n", printable.Text(line))
	}
}

// operationOutcome ends a foreground run as following its operation would.
func (r *Runner) operationOutcome(run result) error {
	cluster := run.report.Clusters[0]
	c := cluster.Status(r.Clock.Now())
	for n, signed := range r.operations {
		op := xslices.Find(c.Operations, func(op status.OperationStatus) bool { return op.Digest == signed.digest })
		if op == nil {
			return &WaitError{Err: fmt.Errorf("%s has not started: %s", signed.name, c.Message), Hint: "resolve that, and run 'ichor apply'"}
		}
		if err := endOfOperation(c, *op, cluster.Logs, run.logPath); err != nil || n == 0 && op.Kind != string(schema.OperationResume) {
			return err
		}
	}
	return nil
}

// endOfOperation returns nil if an operation has succeeded.
func endOfOperation(c status.ClusterStatus, op status.OperationStatus, logs []reconcile.ComponentLog, logPath string) error {
	stop := explain.Operation(c, op)
	stop.Logs = logs
	ending := &explain.Ending{Stops: []explain.Stop{stop}, LogPath: logPath}
	switch clusterstate.OperationPhase(op.Phase) {
	case clusterstate.OperationCompleted, clusterstate.OperationShutDown:
		return nil
	case clusterstate.OperationPending, clusterstate.OperationRunning:
		return &WaitError{Err: ending}
	}
	return failure.Refuse(ending, "")
}
