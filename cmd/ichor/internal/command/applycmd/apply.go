package applycmd

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/userconfig"
	"ichor.maesh.dev/cmd/ichor/internal/command/agentcmd"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/statefile/objectstore"
)

// ApplyFlags are the command line of apply.
type ApplyFlags struct {
	Agent   agentcmd.AgentFlags
	Fleet   string
	yes     bool
	DryRun  bool
	timeout time.Duration
}

// agentFlagsOfApply are the agent's flags that apply has too.
var agentFlagsOfApply = []string{
	"state", "state-credentials", "state-endpoint", "state-region", "state-ca", "state-addressing", "age-identity", "single-agent", "shards",
	"path", "cache", "allow-rewind", "trust-maintenance-network", "spool", "backup-destination", "backup-root",
	"allowed-signers", "revoked-signers", "verify-commits", "git-keyring", "run-existing-operations", "time-scale",
}

func ApplyCommand(a *cli.App) *cobra.Command { return NewApplyCommand(a, &ApplyFlags{}) }

func NewApplyCommand(a *cli.App, f *ApplyFlags) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "apply [CLUSTER]",
		Short: "Apply the current commit, without an agent",
		Long: `Shows the live plan for the checkout's HEAD, asks for confirmation, and runs the agent's reconciler
until the commit has an outcome. Signed operations and due backups run too. Without --state, the state
is in your own state directory. If an agent holds the lease, apply only follows it.

The run makes no reboot, install, wipe or restore that its plan did not list, except to roll back a
listed change. If it needs one, it shows a new plan and asks again, or exits 3.

After Ctrl-C, the next run or an agent continues.

Exits as 'ichor status' does: 1 for a fault, 3 if work is left, and otherwise 0. An operation that the
run refuses is a fault too.`,
		Example: "  ichor apply\n  ichor apply prod --yes --timeout 2h --state s3://ichor/prod",
		Args:    cobra.MaximumNArgs(1),
		RunE:    func(cmd *cobra.Command, args []string) error { return apply(cmd.Context(), a, f, args) },
	}
	flags, agent := cmd.Flags(), agentcmd.NewAgentCommand(a, &f.Agent).Flags()
	for _, name := range agentFlagsOfApply {
		flags.AddFlag(agent.Lookup(name))
	}
	flags.StringVar(&f.Fleet, "fleet", ".", "checkout of the fleet repository")
	flags.BoolVarP(&f.yes, "yes", "y", false, "skip the confirmation prompt")
	flags.BoolVar(&f.DryRun, "dry-run", false, "print the plan and change nothing; exit 1 if the commit is refused")
	flags.DurationVar(&f.timeout, "timeout", 0, "stop after this long (default: no limit)")
	flags.StringVar(&f.Agent.LogLevel, "log", "error", "minimum level of the reconciler's log: debug, info, warn or error, which needs --verbose")
	return cmd
}

// prepareState selects the default state if none is set, and creates its directory.
func prepareState(a *cli.App, state *cli.StateFlags) error {
	if state.URL == "" && a.StateIsShared {
		return failure.New(cli.ErrNotJoined, "save its settings, or pass --state")
	}
	if state.URL == "" {
		if state.URL = userconfig.DefaultState(a.Getenv); state.URL == "" {
			return failure.New(errors.New("cannot find your home directory"), "set --state file:///PATH")
		}
		cli.PrintCommand(a.Err, "Using the state %s. For other commands, run: ichor config set state %s", a.Clean(state.URL), a.Clean(remedy.Quote(state.URL)))
		if a.Typed != nil {
			a.Typed["state"] = []string{state.URL}
		}
	}
	if where, _ := objectstore.ParseStoreURL(state.URL); where.Folder != "" {
		return os.MkdirAll(where.Folder, 0o700)
	}
	return nil
}

func apply(ctx context.Context, a *cli.App, f *ApplyFlags, args []string) error {
	return Runner(a, f).Apply(ctx, args)
}
