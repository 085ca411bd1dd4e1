package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/access"
	"ichor.maesh.dev/cmd/ichor/internal/userconfig"
	"ichor.maesh.dev/cmd/ichor/internal/worktree"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/plural"
	"ichor.maesh.dev/internal/scrub"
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

func (a *app) applyCommand() *cobra.Command {
	f := &applyFlags{}
	cmd := &cobra.Command{
		Use:   "apply [CLUSTER]",
		Short: "Apply the current commit, without an agent",
		Long: `Shows the live plan for the checkout's HEAD, asks for confirmation, and runs the agent's reconciler
until the commit has an outcome. Signed operations and due backups run too. Without --state, the state
is in your own state directory. If an agent holds the lease, apply only follows it.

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
	flags.DurationVar(&f.timeout, "timeout", 0, "stop after this long, and exit 3 (default: no limit)")
	flags.StringVar(&f.agent.logLevel, "log", "error", "minimum level of the reconciler's log: debug, info, warn or error")
	return cmd
}

// applyTarget is the commit to apply, and the clusters in it that were selected.
type applyTarget struct {
	checkout *gitsource.Checkout
	head     *gitsource.Revision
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
	switch holder, err := a.liveAgent(ctx, &f.agent.state, target.names()); {
	case err != nil:
		return err
	case holder != "":
		fmt.Fprintf(a.err, "Agent %s holds the lease, so this command only follows it. Push commit %.12s if you have not.\n", a.clean(holder), target.head.Commit)
		follow := &statusFlags{state: f.agent.state, output: "table", fleet: f.fleet, commit: target.head.Commit, wait: cmp.Or(f.timeout, 365*24*time.Hour)}
		return a.waitForStatus(ctx, follow, target.names())
	}
	if err := a.confirmApply(ctx, f, target); err != nil {
		return err
	}
	// A clone of its own keeps this run out of the way of an agent on the same host.
	clone, err := os.MkdirTemp("", "ichor-apply-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(clone) }()
	f.agent.git.URL, f.agent.clone, f.agent.once = target.checkout.Dir, clone, true
	return a.runAgent(ctx, &f.agent, func(ctx context.Context, agent *reconcile.Agent) error { return a.runApply(ctx, f, target, agent) })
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
	}
	if where, _ := statefile.ParseStoreURL(state.url); where.Folder != "" {
		return os.MkdirAll(where.Folder, 0o700)
	}
	return nil
}

// liveAgent returns an agent that renews the lease of one of the clusters, or "". The lease of a
// process that was killed still looks held, so only a renewal counts.
func (a *app) liveAgent(ctx context.Context, state *stateFlags, clusters []string) (string, error) {
	scrubber := scrub.New()
	store, err := state.open(ctx, scrubber, false)
	if err != nil {
		return "", err
	}
	defer store.Close()
	shards, err := statefile.ReadShards(ctx, store)
	if err != nil && !errors.Is(err, statefile.ErrNotFound) {
		return "", cannot(scrubber.Error(err), "")
	}
	for shard := range shards {
		n := slices.IndexFunc(clusters, func(name string) bool { return statefile.ShardOf(name, shards) == shard })
		var first time.Time
		for start := a.clock.Now(); n >= 0 && a.clock.Since(start) < statefile.LeaseTTL; {
			all, err := statefile.ReadHeartbeats(ctx, store, shard)
			if err != nil && !errors.Is(err, statefile.ErrNotFound) {
				return "", cannot(scrubber.Error(err), "")
			}
			beat := all.Of(clusters[n])
			if !beat.Lease.Held {
				break
			} else if first.IsZero() {
				first = beat.RenewedAt
				fmt.Fprintf(a.err, "Checking whether agent %s is running.\n", a.clean(beat.Lease.Holder))
			} else if !beat.RenewedAt.Equal(first) {
				return beat.Lease.Holder, nil
			}
			if err := sleep.For(ctx, a.clock, time.Second); err != nil {
				return "", err
			}
		}
	}
	return "", nil
}
