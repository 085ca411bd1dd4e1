package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"ichor.maesh.dev/internal/reason"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/statefile"

	"ichor.maesh.dev/internal/plural"
)

// exitWaiting is how apply ends if the commit has no outcome yet.
const exitWaiting = 3

// runApply reconciles in the foreground, prints the final status, and returns the outcome.
func (a *app) runApply(ctx context.Context, f *applyFlags, target applyTarget, agent *reconcile.Agent, agreed agreement, shown runProgress) error {
	if f.timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, f.timeout)
		defer cancel()
	}
	started := a.clock.Now().Truncate(time.Second)
	var installed atomic.Bool
	show := func(report reconcile.ClusterReport) {
		if installsMachine(report.State) {
			installed.Store(true)
		}
		shown.show(report)
	}
	report, err := agent.ApplyRun(ctx, reconcile.Run{Commit: target.head.Commit, Clusters: target.names(), Progress: show,
		Contracts: agreed.contracts, Operations: agreed.only})
	shown.stop()
	if err != nil && ctx.Err() == nil {
		return cannot(err, "run 'ichor apply' again")
	}
	if len(report.Clusters) == 0 && err == nil {
		return answerNo(errors.New(report.Git), "see docs/git.md for how to sign commits")
	}
	if stopped := a.unlisted(report, agreed); stopped != nil && err == nil {
		return stopped
	}
	if f.operations != nil && err == nil && !report.Clusters[0].Blocked {
		if err := a.operationOutcome(f, report.Clusters[0].Status(a.clock.Now())); err != nil || agreed.only != nil {
			return err
		}
	}
	var failed, waiting error
	next := "status"
	for _, cluster := range report.Clusters {
		if cluster.Blocked && err == nil {
			failed = cmp.Or(failed, answerNo(fmt.Errorf("%s: %s: %s", cluster.Name, cluster.Ready.Reason, cluster.Ready.Message),
				cmp.Or(reason.Status.Of(cluster.Ready.Reason).RemedyFor(cluster.Name, ""), "run 'ichor apply' again")))
		}
		if cluster.Blocked || cluster.State == nil {
			continue
		}
		c := cluster.Status(a.clock.Now())
		c.Seal, c.Freshness = "checked", nil
		fmt.Fprintln(a.out)
		a.printOutcome(c)
		if b := cluster.State.Bootstrap; b != nil && !b.Done.Before(started) {
			next = fmt.Sprintf("kubeconfig %s --out ~/%[1]s.kubeconfig", c.Name)
		}
		failed = cmp.Or(failed, applyFailure(c, started))
		if c.Sync.Result == statefile.ResultPending {
			waiting = cmp.Or(waiting, fmt.Errorf("%s waits (%s): %s", c.Name, c.Sync.WaitingFor, c.Sync.Message))
		}
		if err != nil {
			a.warnUnfinished(cluster.State)
		}
	}
	if err != nil {
		cause := "interrupted"
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			cause = fmt.Sprintf("--timeout %s passed", f.timeout)
		}
		failed, waiting = nil, fmt.Errorf("%s before the work had an outcome", cause)
	}
	if failed == nil && waiting != nil {
		return &exitError{code: exitWaiting, err: waiting, hint: "'ichor apply' or an agent continues from here"}
	}
	if failed == nil {
		if installed.Load() {
			fmt.Fprintln(a.err, "If you installed from an ISO, detach it: Talos halts if the firmware boots it again.")
		}
		fmt.Fprintf(a.err, "Done in %s. Next: %s\n", a.clock.Since(started).Truncate(time.Second), a.clean(a.nextCommand(next)))
	}
	return failed
}

// installsMachine reports whether a machine is receiving its first config. s may be nil.
func installsMachine(s *statefile.State) bool {
	if s == nil {
		return false
	}
	for _, m := range s.Machines {
		if m.Ready.Reason == "Configuring" {
			return true
		}
	}
	return false
}

// unlistedError ends a run that needs more than its plan listed.
type unlistedError struct{ needed []string }

func (e *unlistedError) Error() string {
	return "the confirmed plan did not list " + plural.List(e.needed, 5)
}

// unlisted returns what the contracts of a run refused, or nil.
func (a *app) unlisted(report reconcile.Report, agreed agreement) *unlistedError {
	var needed []string
	for _, cluster := range report.Clusters {
		refused := agreed.contracts[cluster.Name].Refused()
		for _, d := range refused {
			needed = append(needed, fmt.Sprintf("the %s in %s", d, cluster.Name))
		}
		if len(refused) > 0 {
			a.warnUnfinished(cluster.State)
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
		return answerNo(fmt.Errorf("commit %.12s failed on cluster %s: %s: %s", c.Sync.Attempted.Hash, c.Name, c.Sync.Reason, c.Sync.Message), "")
	}
	for _, p := range c.Problems {
		if p.Kind == "backup" || p.Kind == "operation" {
			return answerNo(fmt.Errorf("%s: %s: %s", c.Name, p.Title, p.Cause), p.Remedy)
		}
	}
	for _, op := range c.Operations {
		if ended, _ := time.Parse(time.RFC3339, op.FinishedAt); op.Phase == string(statefile.OperationRefused) && !ended.Before(started) {
			return answerNo(fmt.Errorf("%s: operation %s is refused: %s", c.Name, op.Name, op.Message), "")
		}
	}
	return nil
}

// warnUnfinished names what an interrupted run leaves on the machines.
func (a *app) warnUnfinished(s *statefile.State) {
	for _, line := range reconcile.Unfinished(s) {
		fmt.Fprintf(a.err, "warning: %s\n", a.clean(line))
	}
}
