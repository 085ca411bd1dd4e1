package uicmd

import (
	"context"
	"errors"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/command/operationcmd"
	"ichor.maesh.dev/cmd/ichor/internal/command/statuscmd"
	"ichor.maesh.dev/cmd/ichor/internal/operate/foreground"
	"ichor.maesh.dev/cmd/ichor/internal/operate/submit"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/reconcile/runop"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
)

// uiForeground lets the web UI observe and act on the clusters that have no agent.
type uiForeground struct {
	app      *cli.App
	flags    *uiFlags
	store    objectstore.Store
	scrubber *scrub.Scrubber
	checkout statuscmd.CheckoutOpener
}

func (u uiForeground) Route(ctx context.Context, request runop.Request, destination submit.Destination) (submit.Route, error) {
	return submit.ChooseRoute(ctx, u.app.Clock, u.app.Getenv, u.store,
		submit.RouteRequest{Request: request, Workspace: u.flags.workspace.WorkspaceOptions, Destination: destination, Branch: u.flags.branch})
}

func (u uiForeground) Observe(ctx context.Context, stored *clusterstate.State) (*clusterstate.State, *clusterstate.Details, error) {
	return statuscmd.Observer(u.app, u.store, &u.flags.state, u.checkout, u.scrubber)(ctx, stored)
}

func (u uiForeground) settings() operationcmd.OwnRun {
	f := u.flags
	run := operationcmd.OwnRun{State: f.state, Signers: f.signers, Paths: f.workspace.Paths, BackupRoot: f.backupRoot, Spool: f.spool}
	if checkout, err := gitsource.OpenCheckout(f.workspace.Repo); err == nil {
		run.Dir = checkout.Dir
	}
	return run
}

// Check refuses an operation whose run would do more than the browser shows.
func (u uiForeground) Check(ctx context.Context, p *submit.Proposal) error {
	runner, err := operationcmd.OperationRunner(u.app, u.settings())
	if err != nil {
		return err
	}
	runner.DryRun = true // A review must not wait for a reboot.
	planned, err := runner.PlanOperation(ctx, p)
	if err != nil {
		return err
	}
	// A cancel is worth queuing, because the next run reads it before it starts anything.
	if planned.More == "" || p.Draft.Operation.Spec.Kind == schema.OperationCancel {
		return nil
	}
	return failure.Refuse(errors.New("there is no agent, and "+planned.More), "run this action's command at a terminal with --follow, which shows the whole plan")
}

// Run cannot ask, because the user is in the browser. It prints its progress at the terminal.
func (u uiForeground) Run(ctx context.Context, p *submit.Proposal, receipt submit.Receipt) error {
	err := u.run(ctx, p, receipt)
	if err == nil || errors.Is(err, foreground.ErrAgentStarted) {
		return nil
	}
	u.app.Fail(err)
	if exit := cli.AsExit(err); exit.Err != nil {
		return failure.New(exit.Err, exit.Hint)
	}
	return nil // The operation's own status has the failure.
}

// run plans again, because other operations may have run since the review.
func (u uiForeground) run(ctx context.Context, p *submit.Proposal, receipt submit.Receipt) error {
	runner, err := operationcmd.OperationRunner(u.app, u.settings())
	if err != nil {
		return err
	}
	if err := runner.AwaitTurn(ctx, p); err != nil {
		return err
	}
	planned, err := runner.PlanOperation(ctx, p)
	if err != nil {
		return err
	}
	if planned.More != "" {
		return runner.LeftQueued(planned.More)
	}
	return runner.RunOperation(ctx, planned, receipt)
}
