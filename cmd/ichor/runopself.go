package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"

	"ichor.maesh.dev/cmd/ichor/internal/access"
	"ichor.maesh.dev/cmd/ichor/internal/foreground"
	"ichor.maesh.dev/cmd/ichor/internal/submit"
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
	if err := cmp.Or(cmd.Flags().Set("state", run.state.url), flagsFromEnvironment(cmd, a.getenv), quiet.flagsFromConfig(cmd)); err != nil {
		return nil, err
	}
	f.agent.state, f.agent.signers, f.agent.git.Paths, f.fleet, f.dryRun = run.state, run.signers, run.paths, run.dir, false
	f.agent.backupRoot, f.agent.spool = cmp.Or(run.backupRoot, f.agent.backupRoot), cmp.Or(run.spool, f.agent.spool)
	if run.timeScale > 1 {
		f.agent.timeScale = run.timeScale
	}
	return f, nil
}

// canRunOperation returns why this command could not run an operation of a cluster itself, or nil.
func (a *app) canRunOperation(ctx context.Context, run ownRun, cluster string) (*foreground.Runner, error) {
	f, err := a.applyFlags(run)
	switch {
	case err != nil:
		return nil, err
	case run.dir == "":
		return nil, cannot(errors.New("there is no agent, and running the operation needs a checkout"), "set --repo to one")
	case run.signers.allowed == "":
		return nil, cannot(errors.New("there is no agent, and running the operation needs the allowed signers"), "set --allowed-signers FILE")
	}
	runner := a.runner(f)
	return runner, runner.CanRunOperation(ctx, cluster)
}

func (r *runOpRun) ownRun() ownRun {
	run := ownRun{state: r.f.state, signers: r.f.signers, dir: r.workspace.Dir(), paths: r.f.workspace.Paths}
	if restore := r.f.restore; restore != nil {
		run.backupRoot, run.spool, run.timeScale = restore.backupRoot, restore.spool, restore.timeScale
	}
	return run
}

// runsItself reports whether following the operation means running it, without asking.
func (r *runOpRun) runsItself() bool {
	control := r.route.Running && r.route.Destination == submit.Inbox && r.f.request.Type().Target == schema.TargetOperation &&
		r.f.request.Kind != schema.OperationResume
	able := r.f.signers.allowed != "" || r.route.Alone // Otherwise another process may still come.
	return r.f.follow.follow && r.f.follow.agent == "" && r.route.NoAgent && able && !control
}

// follow sees a delivered operation through: by running it if there is no agent, and else by watching.
func (r *runOpRun) follow(ctx context.Context) error {
	op, cluster := r.Draft.Operation, r.Draft.Target.Cluster.Name()
	if r.runsItself() || r.replacesAgent(ctx) {
		err := r.runOperation(ctx, r.ownRun(), op, r.Draft.Data, r.route.Destination == submit.Inbox, r.f.yes)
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

// replacesAgent asks whether to run the operation in place of an agent that is down.
func (r *runOpRun) replacesAgent(ctx context.Context) bool {
	if !r.interactive || r.f.yes || r.f.follow.agent != "" || r.route.NoAgent {
		return false
	}
	cluster := r.Draft.Target.Cluster.Name()
	beat, err := access.ReadHeartbeat(ctx, r.store, cluster)
	if err != nil || beat.Running(r.clock.Now()) {
		return false
	}
	if _, err := r.canRunOperation(ctx, r.ownRun(), cluster); err != nil {
		return false
	}
	fmt.Fprint(r.err, "No agent is running. Run the operation from this computer, instead of waiting for one? [y/N] ")
	return r.answeredYes(ctx)
}

func (a *app) runOperation(ctx context.Context, run ownRun, op *schema.TalosOperation, data []byte, inInbox, yes bool) error {
	runner, err := a.canRunOperation(ctx, run, op.Spec.ClusterRef.Name)
	if err != nil {
		return err
	}
	return runner.RunOperation(ctx, op, data, inInbox, yes)
}
