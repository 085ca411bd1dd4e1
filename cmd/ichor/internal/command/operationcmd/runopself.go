package operationcmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/cmd/ichor/internal/command/applycmd"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/operate/foreground"
	"ichor.maesh.dev/cmd/ichor/internal/operate/submit"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/schema"
)

// OwnRun holds the settings with which a command runs an operation in the foreground.
type OwnRun struct {
	State             cli.StateFlags
	Signers           cli.SignerFlags
	Dir               string
	Paths             []string
	BackupRoot, Spool string
	timeScale         float64
}

// applyFlags returns the flags that 'ichor apply' would have with these settings and the user's defaults.
func applyFlags(a *cli.App, run OwnRun) (*applycmd.ApplyFlags, error) {
	f := &applycmd.ApplyFlags{}
	cmd := applycmd.NewApplyCommand(a, f)
	quiet := *a // This command has already said whether it ignores the config file.
	quiet.Terminal, quiet.Configured = &cli.Terminal{Err: &bytes.Buffer{}}, nil
	if err := cmp.Or(cmd.Flags().Set("state", run.State.URL), quiet.FillFlags(cmd)); err != nil {
		return nil, err
	}
	f.Agent.State, f.Agent.Signers, f.Agent.Git.Paths, f.Fleet, f.DryRun = run.State, run.Signers, run.Paths, run.Dir, false
	f.Agent.BackupRoot, f.Agent.Spool = cmp.Or(run.BackupRoot, f.Agent.BackupRoot), cmp.Or(run.Spool, f.Agent.Spool)
	if run.timeScale > 1 {
		f.Agent.TimeScale = run.timeScale
	}
	return f, nil
}

// OperationRunner returns a runner for an operation that no agent will run.
func OperationRunner(a *cli.App, run OwnRun) (*foreground.Runner, error) {
	f, err := applyFlags(a, run)
	switch {
	case err != nil:
		return nil, err
	case run.Dir == "":
		return nil, failure.New(errors.New("there is no agent, and running the operation needs a checkout"), "set --repo to one")
	case run.Signers.Allowed == "" || len(run.State.Identities) == 0:
		return nil, failure.New(errors.New("there is no agent, and running the operation needs the allowed signers and an age identity"), cli.UnsetForRun(run.State, run.Signers))
	}
	return applycmd.Runner(a, f), nil
}

func (r *RunOpRun) ownRun() OwnRun {
	run := OwnRun{State: r.Flags.State, Signers: r.Flags.signers, Dir: r.workspace.Dir(), Paths: r.Flags.Workspace.Paths}
	if restore := r.Flags.Restore; restore != nil {
		run.BackupRoot, run.Spool, run.timeScale = restore.backupRoot, restore.spool, restore.timeScale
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

func (r *RunOpRun) chooseExecutor(ctx context.Context) executor {
	f := r.Flags
	if !f.Follow.Follow || f.Follow.Agent != "" || f.branch != "" {
		return anotherProcess
	}
	if !r.route.NoAgent {
		if r.mayReplaceAgent(ctx) {
			return thisCommandForAgent
		}
		return anotherProcess
	}
	stops := f.Request.Kind == schema.OperationPause || f.Request.Kind == schema.OperationCancel
	if stops && r.route.Running && r.route.Destination == submit.Inbox {
		return anotherProcess
	}
	if f.signers.Allowed == "" && !r.route.Alone {
		return anotherProcess // A run on another computer may have the signers.
	}
	return thisCommand
}

// mayReplaceAgent reports whether the agent is down, and this command can offer to do its work.
func (r *RunOpRun) mayReplaceAgent(ctx context.Context) bool {
	if !r.Interactive || r.Flags.yes {
		return false
	}
	if r.store == nil || r.Flags.signers.Allowed == "" || r.workspace.Dir() == "" {
		return false
	}
	beat, err := access.ReadHeartbeat(ctx, r.store, r.Flags.Request.Cluster)
	return err == nil && !beat.Running(r.Clock.Now())
}

// planOwnRun plans the run of an operation that this command executes, before anything is signed.
func (r *RunOpRun) planOwnRun(ctx context.Context) (err error) {
	if r.executor == anotherProcess {
		return nil
	}
	r.own, err = OperationRunner(r.App, r.ownRun())
	if err != nil {
		return err
	}
	r.own.Yes = r.Flags.yes
	err = r.own.AwaitTurn(ctx, r.Proposal)
	if errors.Is(err, foreground.ErrAgentStarted) {
		r.executor = anotherProcess
		return nil
	}
	if err != nil {
		return err
	}
	if r.executor == thisCommandForAgent {
		fmt.Fprintln(r.Err, "No agent is running. To leave the operation for one, repeat this command with --follow=false.")
	}
	r.planned, err = r.own.PlanOperation(ctx, r.Proposal)
	return err
}

// follow sees a delivered operation through: by running it if there is no agent, and else by watching.
func (r *RunOpRun) follow(ctx context.Context, receipt submit.Receipt) error {
	op, cluster := r.Draft.Operation, r.Draft.Target.Cluster.Name()
	if r.planned != nil {
		err := r.own.RunOperation(ctx, r.planned, receipt)
		if !errors.Is(err, foreground.ErrAgentStarted) {
			return err
		}
	}
	err := applycmd.Console(r.App).Follow(ctx, r.look(), cluster, op.Metadata.Name, operation.Digest(r.Draft.Data))
	if resumed := op.Spec.Resume; err == nil && resumed != nil { // A resume ends at once, and its operation continues.
		return applycmd.Console(r.App).Follow(ctx, r.look(), cluster, resumed.Operation, resumed.Digest)
	}
	return err
}

// recordRefusal takes an operation out of the status if it was refused, which this command reports.
func (r *RunOpRun) recordRefusal(ctx context.Context) {
	if r.store == nil {
		return
	}
	if status, err := r.look()(ctx); err == nil {
		// A signer who cannot write to the inbox leaves the refusal in the status for a day.
		_ = submit.RecordReported(ctx, r.store, status, operation.Digest(r.Draft.Data))
	}
}
