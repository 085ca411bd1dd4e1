package main

import (
	"errors"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/operate/submit"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/reconcile/runop"
	"ichor.maesh.dev/schema"
)

func (a *app) runOpCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "run-op",
		Short: "Create, sign and push any type of operation",
		Long: `This is the general form of the commands under cluster, node, etcd, backup and operation. Its
names are the kinds and actions of a TalosOperation file.

Shows a plan, asks for confirmation, and pushes operations/NAME.yaml and its signature to the branch
that the agent watches. The agent runs the operation once.

The fleet is read from the tip of that branch. Your local changes are neither pushed nor modified; a
current checkout is fast-forwarded. With --state, the plan also considers running and paused
operations.`,
		Example: `  ichor run-op node reboot w-1 --state s3://ichor/prod --follow
  ichor run-op node remove w-1 --dry-run
  ichor run-op resume 20261129-reboot-w-1 --state s3://ichor/prod`,
	}
	node := &cobra.Command{Use: "node", Short: "Act on one machine"}
	cmd.AddCommand(node)
	for _, t := range schema.OperationTypes() {
		if t.Kind == schema.OperationNode {
			node.AddCommand(a.operationCommand(t.Action, t))
		} else {
			cmd.AddCommand(a.operationCommand(string(t.Kind), t))
		}
	}
	return cmd
}

func (a *app) backupNowCommand() *cobra.Command {
	cmd := a.operationCommand("now", schema.OperationEtcdBackup.Type(""))
	cmd.Example = "  ichor backup now --state s3://ichor/prod --follow"
	return cmd
}

// operationCommand builds the command that submits one type of operation.
func (a *app) operationCommand(name string, t schema.OperationType) *cobra.Command {
	cmd, _ := a.newOperationCommand(name, t)
	return cmd
}

func (a *app) newOperationCommand(name string, t schema.OperationType) (*cobra.Command, *runOpFlags) {
	f := &runOpFlags{request: runop.Request{Kind: t.Kind, Action: t.Action}}
	cmd := &cobra.Command{Use: name, Short: t.Short, Long: t.Long, Args: cobra.NoArgs}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 1 {
			f.request.Target = args[0]
		}
		return a.runOp(cmd.Context(), f)
	}
	switch t.Target {
	case schema.TargetMachine:
		cmd.Use, cmd.Args, cmd.ValidArgsFunction = name+" MACHINE", cobra.ExactArgs(1), a.completeMachines(&f.workspace, t.ControlPlane)
	case schema.TargetBackup:
		cmd.Use, cmd.Args, cmd.ValidArgsFunction = name+" [BACKUP]", cobra.MaximumNArgs(1), a.completeBackups(&f.workspace)
	case schema.TargetOperation:
		cmd.Use, cmd.Args, cmd.ValidArgsFunction = name+" OPERATION", cobra.ExactArgs(1), a.completeOperations(&f.workspace)
	}
	f.add(cmd)
	f.addOptions(cmd, t)
	return cmd, f
}

// runOpFlags are the command line of every run-op.
type runOpFlags struct {
	workspace workspaceFlags
	state     stateFlags
	signers   signerFlags
	follow    followFlags
	sign      opSignFlags
	request   runop.Request
	// restore is of an etcd-restore, else nil.
	restore *restoreOpFlags

	confirm, branch, output              string
	yes, dryRun, noPush, print, viaState bool
}

func (f *runOpFlags) add(cmd *cobra.Command) {
	f.workspace.add(cmd)
	f.state.add(cmd)
	flags := cmd.Flags()
	f.signers.add(flags)
	f.follow.add(cmd)
	flags.StringVar(&f.request.Cluster, "cluster", "", "name of the cluster, if the target is ambiguous")
	flags.StringVar(&f.request.Reason, "reason", "", "reason to record with the operation")
	flags.DurationVar(&f.request.Life, "expires", 0, "time allowed for the operation to start: at most 168h, or 24h if it is destructive (default: 24h, or 1h for a restore without review)")
	flags.StringVar(&f.sign.key, "key", "", "private key to sign with, or a public key in the SSH agent (default: the agent's only key, or ~/.ssh/id_*)")
	flags.StringVar(&f.sign.certificate, "certificate", "", "SSH certificate for the signing key")
	flags.BoolVarP(&f.yes, "yes", "y", false, "skip the confirmation prompt; does not replace --confirm")
	flags.BoolVar(&f.dryRun, "dry-run", false, "print the plan and change nothing; exit 1 if it is blocked")
	addOutput(flags, &f.output, "text", "json")
	outputOnlyWith(flags, "dry-run")
	flags.BoolVar(&f.noPush, "no-push", false, "write the signed operation to the checkout without committing")
	flags.BoolVar(&f.print, "print", false, "print the unsigned operation, for 'ichor operation sign'")
	flags.StringVar(&f.branch, "branch", "", "push to this branch, to be merged into the watched one")
	flags.BoolVar(&f.viaState, "via-state", false, "deliver through the state backend, if Git is unavailable or the branch is protected")
}

var capital = regexp.MustCompile(`[A-Z]`)

// addOptions adds the flags of one type of operation. The field skipDrain becomes --skip-drain.
func (f *runOpFlags) addOptions(cmd *cobra.Command, t schema.OperationType) {
	flags := cmd.Flags()
	for _, option := range t.Options {
		name := strings.ToLower(capital.ReplaceAllString(option.Field, "-$0"))
		switch value := f.request.Option(option).(type) {
		case *bool:
			flags.BoolVar(value, name, false, option.Help)
		case *int:
			flags.IntVar(value, name, 0, option.Help)
		case *string:
			flags.StringVar(value, name, option.Default, option.Help)
		}
	}
	if t.Confirm != "" {
		flags.StringVar(&f.confirm, "confirm", "", "name of the "+string(t.Confirm)+", to confirm without a prompt")
	}
	switch {
	case t.Action == schema.ActionRemove:
		flags.StringVar(&f.request.UUID, "uuid", "", "the machine's UUID, if it is no longer in Git")
	case t.Action == schema.ActionReclaim:
		flags.StringSliceVar(&f.request.Disks, "disk", nil, "disk to erase, such as /dev/sdb; may be repeated")
	case t.Kind == schema.OperationEtcdRestore:
		f.restore = &restoreOpFlags{}
		f.restore.add(cmd)
	}
}

func (f *runOpFlags) destination() submit.Destination {
	switch {
	case f.noPush:
		return submit.Checkout
	case f.viaState:
		return submit.Inbox
	}
	return submit.Git
}

// check refuses flags that exclude each other.
func (f *runOpFlags) check() error {
	if f.restore != nil {
		if err := f.restore.check(); err != nil {
			return err
		}
	}
	ways := 0
	for _, chosen := range []bool{f.noPush, f.print, f.viaState, f.branch != ""} {
		if chosen {
			ways++
		}
	}
	switch {
	case ways > 1:
		return failure.New(errors.New("--no-push, --print, --via-state and --branch are mutually exclusive"), "use only one of them")
	case f.output == "json" && !f.dryRun:
		return failure.New(errors.New("-o json requires --dry-run"), "add --dry-run, or omit -o json")
	case f.viaState && f.state.url == "":
		return failure.New(errors.New("--via-state requires --state"), "set --state s3://bucket/prefix or file:///path")
	case f.follow.follow && (f.noPush || f.print || f.dryRun):
		return failure.New(errors.New("cannot follow an operation that is not submitted"), "omit --follow")
	case f.follow.follow && f.state.url == "" && f.follow.agent == "":
		return failure.New(errors.New("--follow requires --state or --agent"), f.followHint())
	}
	return nil
}

// followHint names all that a command without a state lacks in order to follow its operation.
func (f *runOpFlags) followHint() string {
	return "set --state URL, or --agent to a running agent such as http://127.0.0.1:4246; " + unsetForRun(f.state, f.signers)
}

// choosesRoute reports whether a flag other than --via-state says where the operation goes.
func (f *runOpFlags) choosesRoute() bool { return f.noPush || f.print || f.branch != "" }
