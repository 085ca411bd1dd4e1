package foreground

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"ichor.maesh.dev/internal/printable"
	"ichor.maesh.dev/internal/sleep"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/statefile"
)

// Apply applies HEAD to the cluster that args names, or to all.
func (r *Runner) Apply(ctx context.Context, args []string) error {
	target, err := r.target(ctx, args)
	if err != nil {
		return err
	}
	if err := r.Host.PrepareState(); err != nil {
		return err
	}
	r.warnUnrecoverable(ctx, target)
	if r.DryRun {
		_, err := r.planApply(ctx, target, r.Out)
		return err
	}
	holder, err := r.runInTurn(ctx, target)
	if holder != "" {
		fmt.Fprintf(r.Err, "Agent %s holds the lease, so this command only follows it. Push commit %.12s if you have not.\n", printable.Text(holder), target.head.Commit)
		return r.Host.AwaitCommit(ctx, target.head.Commit, target.names())
	}
	return err
}

// maxTurns is how often a run lets another one go first that started while it was planning.
const maxTurns = 5

// runInTurn plans and runs once no other run holds the lease. If an agent holds it, it only returns that agent.
func (r *Runner) runInTurn(ctx context.Context, target applyTarget) (holder string, err error) {
	for range maxTurns {
		if holder, err = r.awaitOtherRuns(ctx, target.names()); holder != "" || err != nil {
			return holder, err
		}
		if err = r.planAndRun(ctx, target); !errors.Is(err, statefile.ErrFolderInUse) {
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
	shown := r.startRunProgress(target, agreed)
	defer shown.stop()
	return r.Host.WithAgent(ctx, options, func(ctx context.Context, agent *reconcile.Agent) error {
		return r.runApply(ctx, target, agent, agreed, shown)
	})
}

// runApply reconciles in the foreground, prints the final status, and returns the outcome.
func (r *Runner) runApply(ctx context.Context, target applyTarget, agent *reconcile.Agent, agreed agreement, shown runProgress) error {
	if r.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, r.Timeout)
		defer cancel()
	}
	started := r.Clock.Now().Truncate(time.Second)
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
	return r.outcome(ctx, result{target: target, agreed: agreed, report: report, err: err, started: started, installed: installed.Load()})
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
