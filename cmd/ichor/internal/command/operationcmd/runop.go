package operationcmd

import (
	"errors"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/operate/submit"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/reconcile/runop"
	"ichor.maesh.dev/schema"
)

func RunOpCommand(a *cli.App) *cobra.Command {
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
			node.AddCommand(operationCommand(a, t.Action, t))
		} else {
			cmd.AddCommand(operationCommand(a, string(t.Kind), t))
		}
	}
	return cmd
}

func BackupNowCommand(a *cli.App) *cobra.Command {
	cmd := operationCommand(a, "now", schema.OperationEtcdBackup.Type(""))
	cmd.Example = "  ichor backup now --state s3://ichor/prod --follow"
	return cmd
}

// operationCommand builds the command that submits one type of operation.
func operationCommand(a *cli.App, name string, t schema.OperationType) *cobra.Command {
	cmd, _ := newOperationCommand(a, name, t)
	return cmd
}

func newOperationCommand(a *cli.App, name string, t schema.OperationType) (*cobra.Command, *RunOpFlags) {
	f := &RunOpFlags{Request: runop.Request{Kind: t.Kind, Action: t.Action}}
	cmd := &cobra.Command{Use: name, Short: t.Short, Long: t.Long, Args: cobra.NoArgs}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 1 {
			f.Request.Target = args[0]
		}
		return RunOp(cmd.Context(), a, f)
	}
	switch t.Target {
	case schema.TargetMachine:
		cmd.Use, cmd.Args, cmd.ValidArgsFunction = name+" MACHINE", cobra.ExactArgs(1), a.CompleteMachines(&f.Workspace, t.ControlPlane)
	case schema.TargetBackup:
		cmd.Use, cmd.Args, cmd.ValidArgsFunction = name+" [BACKUP]", cobra.MaximumNArgs(1), a.CompleteBackups(&f.Workspace)
	case schema.TargetOperation:
		cmd.Use, cmd.Args, cmd.ValidArgsFunction = name+" OPERATION", cobra.ExactArgs(1), a.CompleteOperations(&f.Workspace)
	}
	f.Add(cmd)
	f.AddOptions(cmd, t)
	return cmd, f
}

// RunOpFlags are the command line of every run-op.
type RunOpFlags struct {
	Workspace cli.WorkspaceFlags
	State     cli.StateFlags
	signers   cli.SignerFlags
	Follow    followFlags
	sign      cli.OpSignFlags
	Request   runop.Request
	// Restore is of an etcd-restore, else nil.
	Restore *RestoreOpFlags

	confirm, branch, output              string
	yes, DryRun, NoPush, Print, viaState bool
}

func (f *RunOpFlags) Add(cmd *cobra.Command) {
	f.Workspace.Add(cmd)
	f.State.Add(cmd)
	flags := cmd.Flags()
	f.signers.Add(flags)
	f.Follow.add(cmd)
	flags.StringVar(&f.Request.Cluster, "cluster", "", "name of the cluster, if the target is ambiguous")
	flags.StringVar(&f.Request.Reason, "reason", "", "reason to record with the operation")
	flags.DurationVar(&f.Request.Life, "expires", 0, "time allowed for the operation to start: at most 168h, or 24h if it is destructive (default: 24h, or 1h for a restore without review)")
	flags.StringVar(&f.sign.Key, "key", "", "private key to sign with, or a public key in the SSH agent (default: the agent's only key, or ~/.ssh/id_*)")
	flags.StringVar(&f.sign.Certificate, "certificate", "", "SSH certificate for the signing key")
	flags.BoolVarP(&f.yes, "yes", "y", false, "skip the confirmation prompt; does not replace --confirm")
	flags.BoolVar(&f.DryRun, "dry-run", false, "print the plan and change nothing; exit 1 if it is blocked")
	cli.AddOutput(flags, &f.output, "text", "json")
	cli.OutputOnlyWith(flags, "dry-run")
	flags.BoolVar(&f.NoPush, "no-push", false, "write the signed operation to the checkout without committing")
	flags.BoolVar(&f.Print, "print", false, "print the unsigned operation, for 'ichor operation sign'")
	flags.StringVar(&f.branch, "branch", "", "push to this branch, to be merged into the watched one")
	flags.BoolVar(&f.viaState, "via-state", false, "deliver through the state backend, if Git is unavailable or the branch is protected")
}

var capital = regexp.MustCompile(`[A-Z]`)

// AddOptions adds the flags of one type of operation. The field skipDrain becomes --skip-drain.
func (f *RunOpFlags) AddOptions(cmd *cobra.Command, t schema.OperationType) {
	flags := cmd.Flags()
	for _, option := range t.Options {
		name := strings.ToLower(capital.ReplaceAllString(option.Field, "-$0"))
		switch value := f.Request.Option(option).(type) {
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
		flags.StringVar(&f.Request.UUID, "uuid", "", "the machine's UUID, if it is no longer in Git")
	case t.Action == schema.ActionReclaim:
		flags.StringSliceVar(&f.Request.Disks, "disk", nil, "disk to erase, such as /dev/sdb; may be repeated")
	case t.Kind == schema.OperationEtcdRestore:
		f.Restore = &RestoreOpFlags{}
		f.Restore.add(cmd)
	}
}

func (f *RunOpFlags) destination() submit.Destination {
	switch {
	case f.NoPush:
		return submit.Checkout
	case f.viaState:
		return submit.Inbox
	}
	return submit.Git
}

// check refuses flags that exclude each other.
func (f *RunOpFlags) check() error {
	if f.Restore != nil {
		if err := f.Restore.check(); err != nil {
			return err
		}
	}
	ways := 0
	for _, chosen := range []bool{f.NoPush, f.Print, f.viaState, f.branch != ""} {
		if chosen {
			ways++
		}
	}
	switch {
	case ways > 1:
		return failure.New(errors.New("--no-push, --print, --via-state and --branch are mutually exclusive"), "use only one of them")
	case f.output == "json" && !f.DryRun:
		return failure.New(errors.New("-o json requires --dry-run"), "add --dry-run, or omit -o json")
	case f.viaState && f.State.URL == "":
		return failure.New(errors.New("--via-state requires --state"), "set --state s3://bucket/prefix or file:///path")
	case f.Follow.Follow && (f.NoPush || f.Print || f.DryRun):
		return failure.New(errors.New("cannot follow an operation that is not submitted"), "omit --follow")
	case f.Follow.Follow && f.State.URL == "" && f.Follow.Agent == "":
		return failure.New(errors.New("--follow requires --state or --agent"), f.FollowHint())
	}
	return nil
}

// FollowHint names all that a command without a state lacks in order to follow its operation.
func (f *RunOpFlags) FollowHint() string {
	return "set --state URL, or --agent to a running agent such as http://127.0.0.1:4246; " + cli.UnsetForRun(f.State, f.signers)
}

// choosesRoute reports whether a flag other than --via-state says where the operation goes.
func (f *RunOpFlags) choosesRoute() bool { return f.NoPush || f.Print || f.branch != "" }
