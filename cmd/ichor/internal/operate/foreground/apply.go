package foreground

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"ichor.maesh.dev/cmd/ichor/internal/operate/submit"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/helper/sleep"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/statefile/readout"
)

// Apply applies HEAD to the cluster that args names, or to all.
func (r *Runner) Apply(ctx context.Context, args []string) error {
	if r.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, r.Timeout)
		defer cancel()
	}
	err := r.apply(ctx, args)
	if _, waits := errors.AsType[*WaitError](err); err == nil || waits || !errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return err
	}
	return &WaitError{Err: fmt.Errorf("%s before the work had an outcome", r.whyStopped(ctx)), Hint: "run 'ichor apply' again"}
}

// whyStopped describes the end of ctx.
func (r *Runner) whyStopped(ctx context.Context) string {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fmt.Sprintf("--timeout %s passed", r.Timeout)
	}
	return "interrupted"
}

func (r *Runner) apply(ctx context.Context, args []string) error {
	target, err := r.target(ctx, args)
	if err != nil {
		return cmp.Or(r.continueRestores(ctx, args, ""), err)
	}
	if err := r.Host.PrepareState(); err != nil {
		return err
	}
	if err := r.continueRestores(ctx, target.names(), target.head.Commit); err != nil {
		return err
	}
	if err := r.includeAdoptions(ctx, target); err != nil {
		return err
	}
	if r.DryRun {
		return r.showPlans(ctx, target)
	}
	holder, err := r.runInTurn(ctx, target.names(), func() error { return r.planAndRun(ctx, target) })
	if holder != "" {
		fmt.Fprintf(r.Err, "Agent %s holds the lease, so this command only follows it.\n", printable.Text(holder))
		return r.Host.AwaitCommit(ctx, target.head.Commit, target.names())
	}
	return err
}

// showPlans prints the plan with which a run would start.
func (r *Runner) showPlans(ctx context.Context, target applyTarget) error {
	_, err := r.planApply(ctx, target, r.Out)
	if first, is := errors.AsType[*operationsFirstError](err); is {
		return r.completeFirst(ctx, first)
	}
	return err
}

// includeAdoptions keeps a new state from skipping the adoptions that were signed for it.
func (r *Runner) includeAdoptions(ctx context.Context, target applyTarget) error {
	scrubber := scrub.New()
	store, err := r.Host.OpenState(ctx, scrubber)
	if err != nil {
		return err
	}
	defer store.Close()
	for _, cluster := range target.names() {
		names, err := submit.InboxAdoptions(ctx, store, cluster, r.Clock.Now())
		if err != nil {
			return failure.New(scrubber.Error(err), "")
		}
		r.Existing = slices.Concat(r.Existing, names)
	}
	return nil
}

// maxTurns is how often a run lets another one go first that started while it was planning.
const maxTurns = 5

// runInTurn plans and runs once no other run holds the lease. If an agent holds it, it only returns that agent.
func (r *Runner) runInTurn(ctx context.Context, clusters []string, planAndRun func() error) (holder string, err error) {
	for range maxTurns {
		if holder, err = r.awaitOtherRuns(ctx, clusters); holder != "" || err != nil {
			return holder, err
		}
		if err = planAndRun(); !errors.Is(err, objectstore.ErrFolderInUse) {
			break
		}
		fmt.Fprintln(r.Err, "Another run started first. This one plans again after it.")
		_ = sleep.For(ctx, r.Clock, 2*time.Second) // The other run needs a moment to take the lease.
	}
	return "", err
}

// planAndRun runs under one confirmed plan after the other, until one covers all that is needed.
func (r *Runner) planAndRun(ctx context.Context, target applyTarget) error {
	var stopped *unlistedError
	for {
		agreed, err := r.agreeOnPlan(ctx, target, stopped)
		if first, is := errors.AsType[*operationsFirstError](err); is {
			if err := r.completeFirst(ctx, first); err != nil {
				return err
			}
			continue
		}
		if err != nil {
			return err
		}
		err = r.runAgreed(ctx, target, agreed)
		if !errors.As(err, &stopped) {
			return err
		}
		fmt.Fprintf(r.Err, "\nStopped: %s. This is the plan from here:\n\n", printable.Text(stopped.Error()))
	}
}

func (r *Runner) runAgreed(ctx context.Context, target applyTarget, agreed agreement) error {
	// A clone of its own keeps this run out of the way of an agent on the same host.
	clone, err := os.MkdirTemp("", "ichor-apply-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(clone) }()
	options := AgentOptions{Checkout: target.checkout, Clone: clone, AllowRewind: r.AllowRewind || agreed.rewinds, Existing: r.Existing}
	logPath := ""
	if log := r.openLog(); log != nil {
		defer log.Close()
		options.Log = log
		logPath = log.Path()
	}
	shown := r.startRunProgress(target, agreed)
	defer shown.stop()
	return r.Host.WithAgent(ctx, options, func(ctx context.Context, agent *reconcile.Agent) error {
		return r.runApply(ctx, target, agent, agreed, shown, logPath)
	})
}

// openLog returns nil if the log cannot be kept. That must not stop a repair.
func (r *Runner) openLog() *logFile {
	if r.LogDir == "" {
		return nil
	}
	log, err := createLog(r.LogDir, r.Clock.Now())
	if err != nil {
		fmt.Fprintf(r.Err, "warning: this run keeps no log: %s\n", printable.Text(err.Error()))
	}
	return log
}

// runApply reconciles in the foreground, prints the final status, and returns the outcome.
func (r *Runner) runApply(ctx context.Context, target applyTarget, agent *reconcile.Agent, agreed agreement, shown runProgress, logPath string) error {
	started := r.Clock.Now().Truncate(time.Second)
	var installed atomic.Bool
	show := func(report reconcile.ClusterReport) {
		if installsMachine(report.State) {
			installed.Store(true)
		}
		shown.show(report)
	}
	run := reconcile.Run{Commit: target.head.Commit, Clusters: target.names(), Progress: show, Contracts: agreed.contracts, Operations: agreed.only}
	if target.operations != nil {
		run.OperationsFrom = target.operations.Commit
	}
	report, err := agent.ApplyRun(ctx, run)
	shown.stop()
	return r.outcome(ctx, result{agreed: agreed, report: report, err: err, started: started, installed: installed.Load(), logPath: logPath})
}

// installsMachine reports whether a machine is receiving its first config. s may be nil.
func installsMachine(s *clusterstate.State) bool {
	if s == nil {
		return false
	}
	for _, m := range s.Machines {
		if readout.Of(m.Ready).Reason == "Configuring" {
			return true
		}
	}
	return false
}
