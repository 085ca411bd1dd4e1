package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/snapshots"
	"ichor.maesh.dev/cmd/ichor/internal/operate/foreground"
	"ichor.maesh.dev/cmd/ichor/internal/operate/submit"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/statefile/objectstore"
)

// runOpRun is the terminal interface to package submit for one operation.
type runOpRun struct {
	*app
	*submit.Proposal
	f         *runOpFlags
	scrubber  *scrub.Scrubber
	workspace *submit.Workspace
	store     objectstore.Store // nil without --state
	file      *snapshots.File   // nil without --file
	route     submit.Route
	executor  executor
	// own and planned are nil if another process runs the operation.
	own     *foreground.Runner
	planned *foreground.OperationPlan
}

func (a *app) runOp(ctx context.Context, f *runOpFlags) error {
	if f.choosesRoute() && a.isDefault("via-state") {
		f.viaState = false
	}
	if err := f.check(); err != nil {
		return err
	}
	signers, err := f.signers.load()
	if err != nil {
		return err
	}
	r := &runOpRun{app: a, f: f, scrubber: scrub.New()}
	defer r.close()
	if err := r.openFile(); err != nil {
		return err
	}
	if err := r.prepare(ctx); err != nil {
		return err
	}
	if err := r.showPlan(); err != nil {
		return err
	}
	if err := r.Blocked(); err != nil {
		return err
	}
	if f.dryRun {
		r.showAdoptedSettings(ctx)
		return nil
	}
	if err := r.planOwnRun(ctx); err != nil {
		return err
	}
	r.showAdoptedSettings(ctx)
	if err := r.ask(ctx); err != nil {
		return err
	}
	if f.print {
		if _, err := a.data().Write(r.Draft.Data); err != nil {
			return err
		}
		fmt.Fprintf(a.err, "Save this as %s, sign it with 'ichor operation sign %s', then commit both files and push them "+
			"to the watched branch\n", a.clean(r.Draft.Path), a.clean(r.Draft.Path))
		return nil
	}
	signature, err := r.signDraft(ctx, signers)
	if err != nil {
		return err
	}
	if err := r.uploadFile(ctx); err != nil {
		return err
	}
	receipt, err := submit.Submit(ctx, r.Proposal, signature)
	if err != nil {
		return err
	}
	r.printReceipt(ctx, receipt)
	if !f.follow.follow {
		return nil
	}
	err = r.follow(ctx, receipt)
	if err != nil && asExit(err).code == exitNo {
		r.recordRefusal(ctx)
	}
	return err
}

func (r *runOpRun) close() {
	if r.file != nil {
		r.file.Close()
	}
	if r.workspace != nil {
		r.workspace.Close()
	}
	if r.store != nil {
		_ = r.store.Close()
	}
}

// prepare builds the proposal from the flags.
func (r *runOpRun) prepare(ctx context.Context) (err error) {
	f := r.f
	var stateErr error // It is reported once the target is known to exist.
	if f.state.url != "" {
		r.store, stateErr = f.state.open(ctx, r.scrubber)
	}
	if f.destination() == submit.Inbox && !f.dryRun && !f.print {
		defer objectstore.ProbeEarly(ctx, r.store)()
	}
	r.route, err = submit.ChooseRoute(ctx, r.clock, r.getenv, r.store,
		submit.RouteRequest{Request: f.request, Workspace: f.workspace.WorkspaceOptions, Destination: f.destination(), Branch: f.branch})
	if err != nil && !f.dryRun && !f.print {
		return err
	}
	f.workspace.Local = r.route.Local
	push := r.route.Destination == submit.Git && !f.dryRun && !f.print
	if r.workspace, err = r.openWorkspace(ctx, &f.workspace, push); err != nil {
		return err
	}
	sources := submit.Sources{
		Workspace: r.workspace, IdentityFiles: f.state.identities, Rules: r.engine, Scrubber: r.scrubber, Clock: r.clock,
		Warn: func(message string) { fmt.Fprintln(r.err, message) },
	}
	if f.state.url != "" {
		sources.State = func(context.Context) (objectstore.Store, error) { return r.store, stateErr }
	}
	if !f.workspace.Offline {
		sources.OpenKubernetes = reconcile.OpenKubernetes(r.clock.Now)
	}
	if r.route.NoAgent && !r.route.Running {
		sources.Observe = r.observer(r.store, &f.state, openOnce(r.workspace.Dir(), access.Scope{Paths: r.paths}), r.scrubber)
	}
	r.executor = r.chooseExecutor(ctx)
	sources.PreferApplied = r.executor != anotherProcess || f.dryRun && r.route.NoAgent
	sources.Runner = r.route.Runner()
	request := submit.Request{Request: f.request, Destination: r.route.Destination, Branch: f.branch}
	request.MergedByHand = r.branchIsProtected && (f.noPush || f.print)
	if f.restore != nil {
		sources.Restore, request.Restore = r.restoreSources(), f.restore.request()
		request.ProposeLocalDataLoss = r.interactive && !f.dryRun
	}
	r.Proposal, err = submit.Prepare(ctx, sources, request)
	return err
}

// goal says where the operation goes.
func (r *runOpRun) goal() string {
	switch {
	case r.f.print:
		return "print it, for someone else to sign"
	case r.planned != nil:
		return "sign it and run it from this computer"
	case r.route.Destination == submit.Local:
		return "sign it and commit it in the checkout"
	case r.f.noPush:
		return "sign it and write it into the checkout"
	case r.route.Destination == submit.Inbox:
		return "sign it and add it to the state inbox"
	}
	return fmt.Sprintf("sign it and push it to %s of %s", r.Branch, r.workspace.Server())
}

// ask wants a yes, or the name that must be typed.
func (r *runOpRun) ask(ctx context.Context) error {
	if r.ConfirmLocalDataLoss {
		if err := r.askLocalDataLoss(ctx, "nothing was signed"); err != nil {
			return err
		}
	}
	if r.planned != nil && r.planned.More != "" {
		return r.own.ConfirmMore(ctx, r.planned)
	}
	if name := r.Plan.Confirm; name != "" {
		return r.askName(ctx, name)
	}
	switch {
	case r.f.yes, r.f.print:
		return nil
	case !r.interactive:
		return failure.New(errors.New("cannot confirm without a terminal; nothing was signed"), "pass --yes to "+r.goal()+" without a prompt")
	}
	goal := r.clean(r.goal())
	fmt.Fprintf(r.err, "%s%s? [y/N] ", strings.ToUpper(goal[:1]), goal[1:])
	answer, err := r.readLine(ctx)
	if err != nil && !errors.Is(err, io.EOF) {
		return failure.New(fmt.Errorf("nothing was signed: %w", err), "")
	}
	switch strings.ToLower(answer) {
	case "y", "yes":
		return nil
	}
	return failure.Refuse(errors.New("nothing was signed"), "")
}

func (r *runOpRun) askName(ctx context.Context, name string) error {
	given := r.f.confirm
	if given == "" || r.executor == thisCommandForAgent {
		if !r.interactive {
			return failure.New(fmt.Errorf("cannot confirm the name %s without a terminal; nothing was signed", name), "pass --confirm "+name+" (--yes does not replace it)")
		}
		fmt.Fprintf(r.err, "Type %s to %s: ", name, r.clean(r.goal()))
		var err error
		if given, err = r.readLine(ctx); err != nil && !errors.Is(err, io.EOF) {
			return failure.New(fmt.Errorf("nothing was signed: %w", err), "")
		}
	}
	if given != name {
		return failure.Refuse(fmt.Errorf("%q does not match %s; nothing was signed", given, name), "")
	}
	return nil
}

// clean also removes secrets, unlike that of the terminal, because this command prints what nodes report.
func (r *runOpRun) clean(text string) string { return r.scrubber.Text(text) }
