package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"ichor.maesh.dev/cmd/ichor/internal/submit"
	"ichor.maesh.dev/internal/xslices"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/schema"

	"ichor.maesh.dev/statefile"
)

// signedOperation identifies an operation file.
type signedOperation struct{ name, digest string }

// withControlled returns an operation, and the one that it resumes, pauses or cancels.
func withControlled(op *schema.TalosOperation, data []byte) []signedOperation {
	list := []signedOperation{{op.Metadata.Name, operation.Digest(data)}}
	if name, digest := op.Spec.Controlled(); digest != "" {
		list = append(list, signedOperation{name, digest})
	}
	return list
}

func (f *applyFlags) digests() []string {
	if f.operations == nil {
		return nil
	}
	return xslices.Map(f.operations, func(op signedOperation) string { return op.digest })
}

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
func (a *app) canRunOperation(ctx context.Context, run ownRun, cluster string) (*applyFlags, applyTarget, error) {
	f, err := a.applyFlags(run)
	switch {
	case err != nil:
		return nil, applyTarget{}, err
	case run.dir == "":
		return nil, applyTarget{}, cannot(errors.New("there is no agent, and running the operation needs a checkout"), "set --repo to one")
	case run.signers.allowed == "":
		return nil, applyTarget{}, cannot(errors.New("there is no agent, and running the operation needs the allowed signers"), "set --allowed-signers FILE")
	}
	target, err := f.target(ctx, []string{cluster})
	if err == nil { // An operation's commit would make a branch that is behind look like a replacement.
		_, err = a.appliedBase(ctx, f, target, cluster)
	}
	return f, target, err
}

// runOperation runs a delivered operation in the foreground, as 'ichor apply' would.
func (a *app) runOperation(ctx context.Context, run ownRun, op *schema.TalosOperation, data []byte, inInbox, yes bool) error {
	f, target, err := a.canRunOperation(ctx, run, op.Spec.ClusterRef.Name)
	if err != nil {
		return err
	}
	if !inInbox && !slices.ContainsFunc(target.fleet.Operations, func(o *schema.TalosOperation) bool { return bytes.Equal(o.Raw, data) }) {
		return &exitError{code: exitWaiting, err: errors.New("there is no agent, and the checkout does not have the operation yet"),
			hint: "pull or merge it, and run 'ichor apply'"}
	}
	f.operations, f.yes = withControlled(op, data), yes
	f.agent.existing = append(f.agent.existing, op.Metadata.Name) // It is new, even if the state is too.
	holder, err := a.runInTurn(ctx, f, target)
	if holder != "" {
		return errAgentStarted
	}
	return err
}

var errAgentStarted = errors.New("an agent has started, and runs the operation")

// operationOutcome ends a foreground run as following its operation would.
func (a *app) operationOutcome(f *applyFlags, c reconcile.ClusterStatus) error {
	for n, signed := range f.operations {
		op := xslices.Find(c.Operations, func(op reconcile.OperationStatus) bool { return op.Digest == signed.digest })
		if op == nil {
			return &exitError{code: exitWaiting, err: fmt.Errorf("%s has not started: %s", signed.name, c.Message), hint: "resolve that, and run 'ichor apply'"}
		}
		if op.Phase == string(statefile.OperationCancelled) { // The progress lines omit a message's advice.
			return answerNo(fmt.Errorf("%s was cancelled: %s", op.Name, op.Message), "")
		}
		if err := a.reportOperation(c.Name, op); err != nil || n == 0 && op.Kind != string(schema.OperationResume) {
			return err
		}
	}
	return nil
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
		if !errors.Is(err, errAgentStarted) {
			return err
		}
	}
	err := r.followOperation(ctx, &r.f.follow, r.look(), cluster, op.Metadata.Name, operation.Digest(r.Draft.Data))
	if resumed := op.Spec.Resume; err == nil && resumed != nil { // A resume ends at once, and its operation continues.
		return r.followOperation(ctx, &r.f.follow, r.look(), cluster, resumed.Operation, resumed.Digest)
	}
	return err
}

// replacesAgent asks whether to run the operation in place of an agent that is down.
func (r *runOpRun) replacesAgent(ctx context.Context) bool {
	if !r.interactive || r.f.yes || r.f.follow.agent != "" || r.route.NoAgent {
		return false
	}
	cluster := r.Draft.Target.Cluster.Name()
	beat, err := readHeartbeat(ctx, r.store, cluster)
	if err != nil || beat.Running(r.clock.Now()) {
		return false
	}
	if _, _, err := r.canRunOperation(ctx, r.ownRun(), cluster); err != nil {
		return false
	}
	fmt.Fprint(r.err, "No agent is running. Run the operation from this computer, instead of waiting for one? [y/N] ")
	return r.answeredYes(ctx)
}
