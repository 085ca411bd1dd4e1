package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ichor.maesh.dev/cmd/ichor/internal/access"
	"ichor.maesh.dev/cmd/ichor/internal/preflight"
	"ichor.maesh.dev/cmd/ichor/internal/userconfig"
	"ichor.maesh.dev/cmd/ichor/internal/worktree"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/fileurl"
	"ichor.maesh.dev/internal/plural"
	"ichor.maesh.dev/internal/sleep"
	"ichor.maesh.dev/internal/xslices"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// applyFlags are the command line of apply.
type applyFlags struct {
	agent   agentFlags
	fleet   string
	yes     bool
	dryRun  bool
	timeout time.Duration
	// operations, if set, are what another command has signed and asks to run: an operation, then the one that it controls.
	operations []signedOperation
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

Exits 0 if the commit succeeded or was observed, 1 if it, a backup or an operation failed, and 3 if it
waits for a window, a signature or another action of yours.`,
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
	flags.DurationVar(&f.timeout, "timeout", 0, "stop after this long, and exit 3 (default: no limit)")
	flags.StringVar(&f.agent.logLevel, "log", "error", "minimum level of the reconciler's log: debug, info, warn or error, which needs --verbose")
	flags.SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName { // The agent's flag is --log-level.
		return pflag.NormalizedName(strings.Replace(name, "log-level", "log", 1))
	})
	return cmd
}

// applyTarget is the commit to apply, and the clusters in it that were selected.
type applyTarget struct {
	checkout *gitsource.Checkout
	head     *gitsource.Revision
	fleet    *schema.Fleet
	paths    []string
	clusters []*schema.TalosCluster
}

func (t applyTarget) names() []string {
	return xslices.Map(t.clusters, func(c *schema.TalosCluster) string { return c.Metadata.Name })
}

func (a *app) apply(ctx context.Context, f *applyFlags, args []string) error {
	target, err := f.target(ctx, args)
	if err != nil {
		return err
	}
	if err := a.prepareState(&f.agent.state); err != nil {
		return err
	}
	a.warnUnrecoverable(ctx, target)
	if f.dryRun {
		_, err := a.planApply(ctx, f, target, a.out)
		return err
	}
	holder, err := a.runInTurn(ctx, f, target)
	if holder != "" {
		fmt.Fprintf(a.err, "Agent %s holds the lease, so this command only follows it. Push commit %.12s if you have not.\n", a.clean(holder), target.head.Commit)
		follow := &statusFlags{state: f.agent.state, output: "table", fleet: f.fleet, commit: target.head.Commit, wait: cmp.Or(f.timeout, 365*24*time.Hour)}
		err := a.waitForStatus(ctx, follow, target.names())
		if errors.Is(err, errAgentGone) {
			return &exitError{code: exitWaiting, err: err, hint: asExit(err).hint}
		}
		return err
	}
	return err
}

// maxTurns is how often a run lets another one go first that started while it was planning.
const maxTurns = 5

// runInTurn plans and runs once no other run holds the lease. If an agent holds it, it only returns that agent.
func (a *app) runInTurn(ctx context.Context, f *applyFlags, target applyTarget) (holder string, err error) {
	for range maxTurns {
		if holder, err = a.awaitOtherRuns(ctx, f, target.names()); holder != "" || err != nil {
			return holder, err
		}
		if err = a.planAndRun(ctx, f, target); !errors.Is(err, statefile.ErrFolderInUse) {
			break
		}
		fmt.Fprintln(a.err, "Another run started first. This one plans again after it.")
		_ = sleep.For(ctx, a.clock, 2*time.Second) // The other run needs a moment to take the lease.
	}
	return "", err
}

// planAndRun runs under one confirmed plan after the other, until one covers all that is needed.
func (a *app) planAndRun(ctx context.Context, f *applyFlags, target applyTarget) error {
	var stopped *unlistedError
	for {
		agreed, err := a.agreeOnPlan(ctx, f, target, stopped)
		if err != nil {
			return err
		}
		err = a.runAgreed(ctx, f, target, agreed)
		if !errors.As(err, &stopped) {
			return err
		}
		fmt.Fprintf(a.err, "\nStopped: %s. This is the plan from here:\n\n", a.clean(stopped.Error()))
	}
}

func (a *app) runAgreed(ctx context.Context, f *applyFlags, target applyTarget, agreed agreement) error {
	// A clone of its own keeps this run out of the way of an agent on the same host.
	clone, err := os.MkdirTemp("", "ichor-apply-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(clone) }()
	settings := f.agent
	settings.git.URL, settings.clone, settings.once = fileurl.Native.URL(target.checkout.Dir), clone, true
	settings.checkout, settings.allowRewind = target.checkout, f.agent.allowRewind || agreed.rewinds
	if !a.verbose && settings.logLevel == "error" {
		settings.logLevel = "error+4" // The display and the outcome have the same failures.
	}
	shown := a.startRunProgress(target, agreed)
	defer shown.stop()
	return a.runAgent(ctx, &settings, func(ctx context.Context, agent *reconcile.Agent) error {
		return a.runApply(ctx, f, target, agent, agreed, shown)
	})
}

// warnUnrecoverable names the clusters whose secrets exist only in this checkout.
func (a *app) warnUnrecoverable(ctx context.Context, t applyTarget) {
	if !(worktree.Tree{Dir: t.checkout.Dir}).IsLocal(ctx) {
		return
	}
	for _, name := range t.names() {
		if problem, fix := preflight.Unrecoverable(t.fleet, name); problem != "" {
			fmt.Fprintf(a.err, "warning: %s; %s\n", a.clean(problem), a.clean(fix))
		}
	}
}

// target selects the clusters at HEAD. It refuses changes that the user would expect to be applied.
func (f *applyFlags) target(ctx context.Context, args []string) (t applyTarget, err error) {
	if t.checkout, err = gitsource.OpenCheckout(f.fleet); err != nil {
		return t, cannot(err, "run 'git init' and commit the fleet, or set --fleet to its checkout")
	}
	switch files, err := (worktree.Tree{Dir: t.checkout.Dir}).Uncommitted(ctx); {
	case err != nil:
		return t, cannot(err, "")
	case len(files) > 0:
		return t, cannot(fmt.Errorf("only commits are applied, and these files are not committed: %s", plural.List(files, 5)), "commit or stash them")
	}
	if t.checkout.Shallow() {
		return t, cannot(errors.New("the checkout is a shallow clone, and each commit since the last run must be validated"), "run 'git fetch --unshallow'")
	}
	if t.head, err = t.checkout.Revision("HEAD"); err != nil {
		return t, cannot(err, "create a cluster with 'ichor init' or 'ichor import', and commit it")
	}
	fleet, problems := access.LoadFleet(t.head.Tree, f.agent.git.Paths)
	t.fleet, t.paths = fleet, f.agent.git.Paths
	t.clusters = xslices.Filter(fleet.Clusters, func(c *schema.TalosCluster) bool { return len(args) == 0 || c.Metadata.Name == args[0] })
	switch {
	case len(problems) > 0 && (len(args) == 0 || len(t.clusters) == 0): // A cluster that does not decode would be left out.
		return t, answerNo(fmt.Errorf("%s:%d: %s", problems[0].File, problems[0].Line, problems[0].Message), "run 'ichor validate' and correct the errors")
	case len(t.clusters) == 0:
		return t, cannot(fmt.Errorf("commit %.12s has no TalosCluster %s", t.head.Commit, cmp.Or(cmp.Or(args...), "at all")), "check the name, --fleet and --path")
	}
	return t, nil
}

// prepareState selects the default state if none is set, and creates its directory.
func (a *app) prepareState(state *stateFlags) error {
	if state.url == "" {
		if state.url = userconfig.DefaultState(a.getenv); state.url == "" {
			return cannot(errors.New("cannot find your home directory"), "set --state file:///PATH")
		}
		fmt.Fprintf(a.err, "Using the state %s. For other commands, run: ichor config set state %s\n", a.clean(state.url), a.clean(quoted(state.url)))
		if a.typed != nil {
			a.typed["state"] = []string{state.url}
		}
	}
	if where, _ := statefile.ParseStoreURL(state.url); where.Folder != "" {
		return os.MkdirAll(where.Folder, 0o700)
	}
	return nil
}
