package operationcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/snapshots"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/command/statuscmd"
	"ichor.maesh.dev/cmd/ichor/internal/operate/foreground"
	"ichor.maesh.dev/cmd/ichor/internal/operate/submit"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/statefile/objectstore"
)

// RunOpRun is the terminal interface to package submit for one operation.
type RunOpRun struct {
	*cli.App
	*submit.Proposal
	Flags     *RunOpFlags
	Scrubber  *scrub.Scrubber
	workspace *submit.Workspace
	store     objectstore.Store // nil without --state
	file      *snapshots.File   // nil without --file
	route     submit.Route
	executor  executor
	// own and planned are nil if another process runs the operation.
	own     *foreground.Runner
	planned *foreground.OperationPlan
}

func RunOp(ctx context.Context, a *cli.App, f *RunOpFlags) error {
	if f.choosesRoute() && a.IsDefault("via-state") {
		f.viaState = false
	}
	if err := f.check(); err != nil {
		return err
	}
	signers, err := f.signers.Load()
	if err != nil {
		return err
	}
	r := &RunOpRun{App: a, Flags: f, Scrubber: scrub.New()}
	defer r.Close()
	if err := r.openFile(); err != nil {
		return err
	}
	if err := r.Prepare(ctx); err != nil {
		return err
	}
	if err := r.showPlan(); err != nil {
		return err
	}
	if err := r.Blocked(); err != nil {
		return err
	}
	if f.DryRun {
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
	if f.Print {
		if _, err := a.Data().Write(r.Draft.Data); err != nil {
			return err
		}
		fmt.Fprintf(a.Err, "Save this as %s, sign it with 'ichor operation sign %s', then commit both files and push them "+
			"to the watched branch\n", a.Clean(r.Draft.Path), a.Clean(r.Draft.Path))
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
	if !f.Follow.Follow {
		return nil
	}
	err = r.follow(ctx, receipt)
	if err != nil && cli.AsExit(err).Code == cli.ExitNo {
		r.recordRefusal(ctx)
	}
	return err
}

func (r *RunOpRun) Close() {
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

// Prepare builds the proposal from the flags.
func (r *RunOpRun) Prepare(ctx context.Context) (err error) {
	f := r.Flags
	var stateErr error // It is reported once the target is known to exist.
	if f.State.URL != "" {
		r.store, stateErr = f.State.Open(ctx, r.Scrubber)
	}
	if f.destination() == submit.Inbox && !f.DryRun && !f.Print {
		defer objectstore.ProbeEarly(ctx, r.store)()
	}
	r.route, err = submit.ChooseRoute(ctx, r.Clock, r.Getenv, r.store,
		submit.RouteRequest{Request: f.Request, Workspace: f.Workspace.WorkspaceOptions, Destination: f.destination(), Branch: f.branch})
	if err != nil && !f.DryRun && !f.Print {
		return err
	}
	f.Workspace.Local = r.route.Local
	push := r.route.Destination == submit.Git && !f.DryRun && !f.Print
	if r.workspace, err = r.OpenWorkspace(ctx, &f.Workspace, push); err != nil {
		return err
	}
	sources := submit.Sources{
		Workspace: r.workspace, IdentityFiles: f.State.Identities, Rules: r.Engine, Scrubber: r.Scrubber, Clock: r.Clock,
		Warn: func(message string) { fmt.Fprintln(r.Err, message) },
	}
	if f.State.URL != "" {
		sources.State = func(context.Context) (objectstore.Store, error) { return r.store, stateErr }
	}
	if !f.Workspace.Offline {
		sources.OpenKubernetes = reconcile.OpenKubernetes(r.Clock.Now)
	}
	if r.route.NoAgent && !r.route.Running {
		sources.Observe = statuscmd.Observer(r.App, r.store, &f.State, statuscmd.OpenOnce(r.workspace.Dir(), access.Scope{Paths: r.Paths}), r.Scrubber)
	}
	r.executor = r.chooseExecutor(ctx)
	sources.PreferApplied = r.executor != anotherProcess || f.DryRun && r.route.NoAgent
	sources.Runner = r.route.Runner()
	request := submit.Request{Request: f.Request, Destination: r.route.Destination, Branch: f.branch}
	request.MergedByHand = r.BranchIsProtected && (f.NoPush || f.Print)
	if f.Restore != nil {
		sources.Restore, request.Restore = r.restoreSources(), f.Restore.request()
		request.ProposeLocalDataLoss = r.Interactive && !f.DryRun
	}
	r.Proposal, err = submit.Prepare(ctx, sources, request)
	return err
}

// goal says where the operation goes.
func (r *RunOpRun) goal() string {
	switch {
	case r.Flags.Print:
		return "print it, for someone else to sign"
	case r.planned != nil:
		return "sign it and run it from this computer"
	case r.route.Destination == submit.Local:
		return "sign it and commit it in the checkout"
	case r.Flags.NoPush:
		return "sign it and write it into the checkout"
	case r.route.Destination == submit.Inbox:
		return "sign it and add it to the state inbox"
	}
	return fmt.Sprintf("sign it and push it to %s of %s", r.Branch, r.workspace.Server())
}

// ask wants a yes, or the name that must be typed.
func (r *RunOpRun) ask(ctx context.Context) error {
	if r.ConfirmLocalDataLoss {
		if err := AskLocalDataLoss(ctx, r.App, "nothing was signed"); err != nil {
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
	case r.Flags.yes, r.Flags.Print:
		return nil
	case !r.Interactive:
		return failure.New(errors.New("cannot confirm without a terminal; nothing was signed"), "pass --yes to "+r.goal()+" without a prompt")
	}
	goal := r.Clean(r.goal())
	fmt.Fprintf(r.Err, "%s%s? [y/N] ", strings.ToUpper(goal[:1]), goal[1:])
	answer, err := r.ReadLine(ctx)
	if err != nil && !errors.Is(err, io.EOF) {
		return failure.New(fmt.Errorf("nothing was signed: %w", err), "")
	}
	switch strings.ToLower(answer) {
	case "y", "yes":
		return nil
	}
	return failure.Refuse(errors.New("nothing was signed"), "")
}

func (r *RunOpRun) askName(ctx context.Context, name string) error {
	given := r.Flags.confirm
	if given == "" || r.executor == thisCommandForAgent {
		if !r.Interactive {
			return failure.New(fmt.Errorf("cannot confirm the name %s without a terminal; nothing was signed", name), "pass --confirm "+name+" (--yes does not replace it)")
		}
		fmt.Fprintf(r.Err, "Type %s to %s: ", name, r.Clean(r.goal()))
		var err error
		if given, err = r.ReadLine(ctx); err != nil && !errors.Is(err, io.EOF) {
			return failure.New(fmt.Errorf("nothing was signed: %w", err), "")
		}
	}
	if given != name {
		return failure.Refuse(fmt.Errorf("%q does not match %s; nothing was signed", given, name), "")
	}
	return nil
}

// Clean also removes secrets, unlike that of the terminal, because this command prints what nodes report.
func (r *RunOpRun) Clean(text string) string { return r.Scrubber.Text(text) }
