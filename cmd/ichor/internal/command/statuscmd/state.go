package statuscmd

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/reconcile/setup"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
)

func StateCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "state",
		Short: "Manage the agent's state",
	}
	cmd.AddCommand(stateAcceptCommand(a))
	return cmd
}

// stateAcceptFlags are the command line of state accept.
type stateAcceptFlags struct {
	StatusFlags
	cache, reason, confirm string
}

func stateAcceptCommand(a *cli.App) *cobra.Command {
	f := &stateAcceptFlags{}
	cmd := &cobra.Command{
		Use:   "accept CLUSTER --state URL --age-identity FILE",
		Short: "Accept a state that was rolled back",
		Long: `The agent stops managing a cluster whose state is older than one it has seen (StateRolledBack),
because it could repeat actions. First find the cause, such as a restored bucket, and check what the
machines have done since.

This command then accepts the current state and records the decision in the audit log. A state that
fails its integrity check cannot be accepted.`,
		Example: "  ichor state accept prod --state s3://ichor/prod --age-identity agent.key --reason \"bucket restored from Sunday's copy\"",
		Args:    cobra.ExactArgs(1),
		RunE:    func(cmd *cobra.Command, args []string) error { return acceptState(cmd.Context(), a, f, args[0]) },
	}
	f.State.Add(cmd)
	flags := cmd.Flags()
	flags.StringVar(&f.Fleet, "fleet", ".", "checkout of the fleet repository")
	flags.StringVar(&f.cache, "cache", "", "cache directory of an agent on this host (default: in your cache directory)")
	flags.StringVar(&f.reason, "reason", "", "reason to record in the audit log")
	flags.StringVar(&f.confirm, "confirm", "", "name of the cluster, to confirm without a prompt")
	return cmd
}

func acceptState(ctx context.Context, a *cli.App, f *stateAcceptFlags, name string) error {
	f.Paths = a.Paths
	scrubber := scrub.New()
	cache, err := setup.CacheDir(f.cache)
	if err != nil {
		return err
	}
	store, err := f.State.Open(ctx, scrubber)
	if err != nil {
		return err
	}
	defer store.Close()
	sealer, err := f.Sealer(name)
	if err != nil {
		return failure.New(fmt.Errorf("cannot derive the integrity key for the state of %s: %w", name, scrubber.Error(err)), "set --age-identity, and set --fleet to "+
			"a checkout")
	}
	open := func(cache string) (*statefile.Cluster, error) {
		return statefile.OpenCluster(store, statefile.Options{Name: name, Sealer: sealer, WriterID: objectstore.NewNonce(), CacheDir: cache, Clock: a.Clock})
	}
	// Without the cache nothing is refused for its age, so this shows what would be accepted.
	plain, err := open("")
	if err != nil {
		return failure.New(scrubber.Error(err), "")
	}
	state, err := plain.Load(ctx)
	if errors.Is(err, objectstore.ErrNotFound) {
		return failure.Refuse(fmt.Errorf("%s has no state to accept", name), "the agent creates a new state and "+
			"adopts the running cluster")
	}
	if err != nil {
		return failure.New(scrubber.Error(err), "")
	}
	beat, err := access.ReadHeartbeat(ctx, store, name)
	if err != nil {
		return failure.New(scrubber.Error(err), "")
	}
	if beat.Outdated && beat.Runner != statefile.RunnerApply {
		return failure.Refuse(fmt.Errorf("the agent of %s is older than this ichor, and could not read the accepted state", name),
			"upgrade and start the agent, and run this command again")
	}
	_, generation := plain.Known()
	showOldState(a, name, state, generation)
	if err := a.ConfirmName(ctx, name, f.confirm, "accept this state"); err != nil {
		return err
	}
	handle, err := open(filepath.Join(cache, "state"))
	if err != nil {
		return failure.New(scrubber.Error(err), "")
	}
	accepted, err := handle.Accept(ctx, cli.WhoIsHere(), f.reason)
	if err != nil {
		return failure.New(scrubber.Error(err), "")
	}
	fmt.Fprintf(a.Out, "Accepted the state of %s: generation %d is now %d (highest known: %d); agents resume automatically\n",
		name, accepted.Found, accepted.Now, accepted.Highest)
	return nil
}

// showOldState says on standard error what the state is that would be gone on from.
func showOldState(a *cli.App, name string, state *clusterstate.State, generation uint64) {
	fmt.Fprintf(a.Err, "State of %s: generation %d, last written %s, revision %s applied, %s, audit event %d\n", a.Clean(name), generation,
		state.Latest.UTC().Format(time.RFC3339), ShortCommit(state.Revision.Applied), plural.Count(len(state.Machines), "machine"), state.Audit.Sequence)
	for _, intent := range state.Intents() {
		fmt.Fprintf(a.Err, "  in progress: %s on %s since %s\n", a.Clean(intent.Action), a.Clean(intent.Machine), intent.At.UTC().Format(time.RFC3339))
	}
	if state.Bootstrap == nil {
		fmt.Fprintln(a.Err, "  no bootstrap is recorded; if the cluster was bootstrapped later, restore a newer state instead")
	}
}
