package main

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/userconfig"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/statefile/objectstore"
)

// applyFlags are the command line of apply.
type applyFlags struct {
	agent   agentFlags
	fleet   string
	yes     bool
	dryRun  bool
	timeout time.Duration
}

// committedLocally is what a command prints instead of pushing, in a checkout without a remote.
const committedLocally = "Committed. There is no remote to push to; run 'ichor apply', unless an agent watches this checkout."

// agentFlagsOfApply are the agent's flags that apply has too.
var agentFlagsOfApply = []string{
	"state", "state-credentials", "state-endpoint", "state-region", "state-ca", "state-addressing", "age-identity", "single-agent", "shards",
	"path", "cache", "allow-rewind", "trust-maintenance-network", "spool", "backup-destination", "backup-root",
	"allowed-signers", "revoked-signers", "verify-commits", "git-keyring", "run-existing-operations", "time-scale",
}

func (a *app) applyCommand() *cobra.Command { return a.newApplyCommand(&applyFlags{}) }

func (a *app) newApplyCommand(f *applyFlags) *cobra.Command {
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
		RunE:    func(cmd *cobra.Command, args []string) error { return a.apply(cmd.Context(), f, args) },
	}
	flags, agent := cmd.Flags(), a.newAgentCommand(&f.agent).Flags()
	for _, name := range agentFlagsOfApply {
		flags.AddFlag(agent.Lookup(name))
	}
	flags.StringVar(&f.fleet, "fleet", ".", "checkout of the fleet repository")
	flags.BoolVarP(&f.yes, "yes", "y", false, "skip the confirmation prompt")
	flags.BoolVar(&f.dryRun, "dry-run", false, "print the plan and change nothing; exit 1 if the commit is refused")
	flags.DurationVar(&f.timeout, "timeout", 0, "stop after this long (default: no limit)")
	flags.StringVar(&f.agent.logLevel, "log", "error", "minimum level of the reconciler's log: debug, info, warn or error, which needs --verbose")
	return cmd
}

// prepareState selects the default state if none is set, and creates its directory.
func (a *app) prepareState(state *stateFlags) error {
	if state.url == "" && a.stateIsShared {
		return failure.New(errNotJoined, "save its settings, or pass --state")
	}
	if state.url == "" {
		if state.url = userconfig.DefaultState(a.getenv); state.url == "" {
			return failure.New(errors.New("cannot find your home directory"), "set --state file:///PATH")
		}
		printCommand(a.err, "Using the state %s. For other commands, run: ichor config set state %s", a.clean(state.url), a.clean(remedy.Quote(state.url)))
		if a.typed != nil {
			a.typed["state"] = []string{state.url}
		}
	}
	if where, _ := objectstore.ParseStoreURL(state.url); where.Folder != "" {
		return os.MkdirAll(where.Folder, 0o700)
	}
	return nil
}

func (a *app) apply(ctx context.Context, f *applyFlags, args []string) error {
	return a.runner(f).Apply(ctx, args)
}
