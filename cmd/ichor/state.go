package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os/user"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/reconcile/setup"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
)

func (a *app) stateCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "state",
		Short: "Manage the agent's state",
	}
	cmd.AddCommand(a.stateAcceptCommand())
	return cmd
}

// stateAcceptFlags are the command line of state accept.
type stateAcceptFlags struct {
	statusFlags
	cache, reason, confirm string
}

func (a *app) stateAcceptCommand() *cobra.Command {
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
		RunE:    func(cmd *cobra.Command, args []string) error { return a.acceptState(cmd.Context(), f, args[0]) },
	}
	f.state.add(cmd)
	flags := cmd.Flags()
	flags.StringVar(&f.fleet, "fleet", ".", "checkout of the fleet repository")
	flags.StringVar(&f.cache, "cache", "", "cache directory of an agent on this host (default: in your cache directory)")
	flags.StringVar(&f.reason, "reason", "", "reason to record in the audit log")
	flags.StringVar(&f.confirm, "confirm", "", "name of the cluster, to confirm without a prompt")
	return cmd
}

func (a *app) acceptState(ctx context.Context, f *stateAcceptFlags, name string) error {
	f.paths = a.paths
	scrubber := scrub.New()
	cache, err := setup.CacheDir(f.cache)
	if err != nil {
		return err
	}
	store, err := f.state.open(ctx, scrubber)
	if err != nil {
		return err
	}
	defer store.Close()
	sealer, err := f.sealer(name)
	if err != nil {
		return failure.New(fmt.Errorf("cannot derive the integrity key for the state of %s: %w", name, scrubber.Error(err)), "set --age-identity, and set --fleet to "+
			"a checkout")
	}
	open := func(cache string) (*statefile.Cluster, error) {
		return statefile.OpenCluster(store, statefile.Options{Name: name, Sealer: sealer, WriterID: objectstore.NewNonce(), CacheDir: cache, Clock: a.clock})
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
	_, generation := plain.Known()
	a.showOldState(name, state, generation)
	if err := a.confirmName(ctx, name, f.confirm, "accept this state"); err != nil {
		return err
	}
	handle, err := open(filepath.Join(cache, "state"))
	if err != nil {
		return failure.New(scrubber.Error(err), "")
	}
	accepted, err := handle.Accept(ctx, whoIsHere(), f.reason)
	if err != nil {
		return failure.New(scrubber.Error(err), "")
	}
	fmt.Fprintf(a.out, "Accepted the state of %s: generation %d is now %d (highest known: %d); agents resume automatically\n",
		name, accepted.Found, accepted.Now, accepted.Highest)
	return nil
}

// showOldState says on standard error what the state is that would be gone on from.
func (a *app) showOldState(name string, state *clusterstate.State, generation uint64) {
	fmt.Fprintf(a.err, "State of %s: generation %d, last written %s, revision %s applied, %s, audit event %d\n", a.clean(name), generation,
		state.Latest.UTC().Format(time.RFC3339), shortCommit(state.Revision.Applied), plural.Count(len(state.Machines), "machine"), state.Audit.Sequence)
	for _, intent := range state.Intents() {
		fmt.Fprintf(a.err, "  in progress: %s on %s since %s\n", a.clean(intent.Action), a.clean(intent.Machine), intent.At.UTC().Format(time.RFC3339))
	}
	if state.Bootstrap == nil {
		fmt.Fprintln(a.err, "  no bootstrap is recorded; if the cluster was bootstrapped later, restore a newer state instead")
	}
}

// confirmName goes on only when the name was typed, on the command line or now.
func (a *app) confirmName(ctx context.Context, name, given, what string) error {
	if given == "" && a.interactive {
		fmt.Fprintf(a.err, "Type the cluster name to %s: ", what)
		var err error
		if given, err = a.readLine(ctx); err != nil {
			return failure.New(fmt.Errorf("cannot read the cluster name; nothing was changed: %w", err), "")
		}
	}
	switch given {
	case name:
		return nil
	case "":
		return failure.New(fmt.Errorf("confirm the cluster name to %s", what), "pass --confirm "+name)
	}
	return failure.New(fmt.Errorf("%q does not match the cluster name %s; nothing was changed", given, name), "")
}

// maxPromptAnswer limits the bytes that a prompt reads.
const maxPromptAnswer = 64 << 10

// readLine waits for a line, or for Ctrl-C.
func (a *app) readLine(ctx context.Context) (string, error) {
	line, err := interruptibly(ctx, func() (string, error) { return bufio.NewReader(io.LimitReader(a.in, maxPromptAnswer)).ReadString('\n') })
	if err != nil && line == "" {
		return "", err
	}
	return strings.TrimSpace(line), nil
}

// whoIsHere names the person for the audit; it proves nothing.
func whoIsHere() string {
	who, err := user.Current()
	if err != nil {
		return "unknown"
	}
	return who.Username
}

// interruptibly waits for a read from the terminal, or for Ctrl-C. The read itself cannot be cancelled.
func interruptibly[T any](ctx context.Context, read func() (T, error)) (none T, err error) {
	done := make(chan struct{})
	result := async(func() (T, error) {
		defer close(done)
		return read()
	})
	select {
	case <-ctx.Done():
		return none, ctx.Err()
	case <-done:
		return result()
	}
}
