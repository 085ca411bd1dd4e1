package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/cmd/ichor/internal/operate/foreground"
	"ichor.maesh.dev/cmd/ichor/internal/operate/submit"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/schema"
)

// ownRun holds the settings with which a command runs an operation in the foreground.
type ownRun struct {
	state             stateFlags
	signers           signerFlags
	dir               string
	paths             []string
	backupRoot, spool string
	timeScale         float64
}

// applyFlags returns the flags that 'ichor apply' would have with these settings and the user's defaults.
func (a *app) applyFlags(run ownRun) (*applyFlags, error) {
	f := &applyFlags{}
	cmd := a.newApplyCommand(f)
	quiet := *a // This command has already said whether it ignores the config file.
	quiet.terminal, quiet.configured = &terminal{err: &bytes.Buffer{}}, nil
	if err := cmp.Or(cmd.Flags().Set("state", run.state.url), quiet.fillFlags(cmd)); err != nil {
		return nil, err
	}
	f.agent.state, f.agent.signers, f.agent.git.Paths, f.fleet, f.dryRun = run.state, run.signers, run.paths, run.dir, false
	f.agent.backupRoot, f.agent.spool = cmp.Or(run.backupRoot, f.agent.backupRoot), cmp.Or(run.spool, f.agent.spool)
	if run.timeScale > 1 {
		f.agent.timeScale = run.timeScale
	}
	return f, nil
}

// operationRunner returns a runner for an operation that no agent will run.
func (a *app) operationRunner(run ownRun) (*foreground.Runner, error) {
	f, err := a.applyFlags(run)
	switch {
	case err != nil:
		return nil, err
	case run.dir == "":
		return nil, failure.New(errors.New("there is no agent, and running the operation needs a checkout"), "set --repo to one")
	case run.signers.allowed == "" || len(run.state.identities) == 0:
		return nil, failure.New(errors.New("there is no agent, and running the operation needs the allowed signers and an age identity"), unsetForRun(run.state, run.signers))
	}
	return a.runner(f), nil
}

func (r *runOpRun) ownRun() ownRun {
	run := ownRun{state: r.f.state, signers: r.f.signers, dir: r.workspace.Dir(), paths: r.f.workspace.Paths}
	if restore := r.f.restore; restore != nil {
		run.backupRoot, run.spool, run.timeScale = restore.backupRoot, restore.spool, restore.timeScale
	}
	return run
}

// executor is who runs an operation.
type executor int

const (
	anotherProcess executor = iota
	thisCommand
	// thisCommandForAgent takes the place of an agent that is down, which the user must confirm at a prompt.
	thisCommandForAgent
)

func (r *runOpRun) chooseExecutor(ctx context.Context) executor {
	f := r.f
	if !f.follow.follow || f.follow.agent != "" || f.branch != "" {
		return anotherProcess
	}
	if !r.route.NoAgent {
		if r.mayReplaceAgent(ctx) {
			return thisCommandForAgent
		}
		return anotherProcess
	}
	stops := f.request.Kind == schema.OperationPause || f.request.Kind == schema.OperationCancel
	if stops && r.route.Running && r.route.Destination == submit.Inbox {
		return anotherProcess
	}
	if f.signers.allowed == "" && !r.route.Alone {
		return anotherProcess // A run on another computer may have the signers.
	}
	return thisCommand
}

// mayReplaceAgent reports whether the agent is down, and this command can offer to do its work.
func (r *runOpRun) mayReplaceAgent(ctx context.Context) bool {
	if !r.interactive || r.f.yes {
		return false
	}
	if r.store == nil || r.f.signers.allowed == "" || r.workspace.Dir() == "" {
		return false
	}
	beat, err := access.ReadHeartbeat(ctx, r.store, r.f.request.Cluster)
	return err == nil && !beat.Running(r.clock.Now())
}

// planOwnRun plans the run of an operation that this command executes, before anything is signed.
func (r *runOpRun) planOwnRun(ctx context.Context) (err error) {
	if r.executor == anotherProcess {
		return nil
	}
	r.own, err = r.operationRunner(r.ownRun())
	if err != nil {
		return err
	}
	r.own.Yes = r.f.yes
	err = r.own.AwaitTurn(ctx, r.Proposal)
	if errors.Is(err, foreground.ErrAgentStarted) {
		r.executor = anotherProcess
		return nil
	}
	if err != nil {
		return err
	}
	if r.executor == thisCommandForAgent {
		fmt.Fprintln(r.err, "No agent is running. To leave the operation for one, repeat this command with --follow=false.")
	}
	r.planned, err = r.own.PlanOperation(ctx, r.Proposal)
	return err
}

// follow sees a delivered operation through: by running it if there is no agent, and else by watching.
func (r *runOpRun) follow(ctx context.Context, receipt submit.Receipt) error {
	op, cluster := r.Draft.Operation, r.Draft.Target.Cluster.Name()
	if r.planned != nil {
		err := r.own.RunOperation(ctx, r.planned, receipt)
		if !errors.Is(err, foreground.ErrAgentStarted) {
			return err
		}
	}
	err := r.console().Follow(ctx, r.look(), cluster, op.Metadata.Name, operation.Digest(r.Draft.Data))
	if resumed := op.Spec.Resume; err == nil && resumed != nil { // A resume ends at once, and its operation continues.
		return r.console().Follow(ctx, r.look(), cluster, resumed.Operation, resumed.Digest)
	}
	return err
}

// recordRefusal takes an operation out of the status if it was refused, which this command reports.
func (r *runOpRun) recordRefusal(ctx context.Context) {
	if r.store == nil {
		return
	}
	if status, err := r.look()(ctx); err == nil {
		// A signer who cannot write to the inbox leaves the refusal in the status for a day.
		_ = submit.RecordReported(ctx, r.store, status, operation.Digest(r.Draft.Data))
	}
}
