package main

import (
	"context"
	"errors"

	"ichor.maesh.dev/cmd/ichor/internal/foreground"
	"ichor.maesh.dev/cmd/ichor/internal/submit"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/scrub"
	"ichor.maesh.dev/reconcile/runop"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// uiForeground lets the web UI observe and act on the clusters that have no agent.
type uiForeground struct {
	app      *app
	flags    *uiFlags
	store    statefile.Store
	scrubber *scrub.Scrubber
}

func (u uiForeground) Route(ctx context.Context, request runop.Request, destination submit.Destination) (submit.Route, error) {
	return u.app.route(ctx, u.store, routeRequest{request, u.flags.workspace.WorkspaceOptions, destination, u.flags.branch})
}

func (u uiForeground) Observe(ctx context.Context, stored *statefile.State) (*statefile.State, *statefile.Details, error) {
	return u.app.observer(u.store, &u.flags.state, u.flags.workspace.Repo, u.scrubber)(ctx, stored)
}

func (u uiForeground) settings() ownRun {
	f := u.flags
	run := ownRun{state: f.state, signers: f.signers, paths: f.workspace.Paths, backupRoot: f.backupRoot, spool: f.spool}
	if checkout, err := gitsource.OpenCheckout(f.workspace.Repo); err == nil {
		run.dir = checkout.Dir
	}
	return run
}

// Run cannot ask, because the user is in the browser. It prints its progress at the terminal.
func (u uiForeground) Run(ctx context.Context, op *schema.TalosOperation, data []byte, route submit.Route) error {
	err := u.app.runOperation(ctx, u.settings(), op, data, route.Destination == submit.Inbox, true)
	if err == nil || errors.Is(err, foreground.ErrAgentStarted) {
		return nil
	}
	u.app.fail(err)
	if exit := asExit(err); exit.err != nil {
		return cannot(exit.err, exit.hint)
	}
	return nil // The operation's own status has the failure.
}

func (u uiForeground) Check(ctx context.Context, op *schema.TalosOperation) error {
	runner, err := u.app.canRunOperation(ctx, u.settings(), op.Spec.ClusterRef.Name)
	if err != nil {
		return err
	}
	return runner.Check(ctx, op)
}
