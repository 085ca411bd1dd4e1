package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/localhead"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/locate"
	"ichor.maesh.dev/cmd/ichor/internal/operate/submit"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// statusFlags are the command line of status.
type statusFlags struct {
	state  stateFlags
	output string
	follow bool
	fleet  string
	// paths are the saved directories of the fleet.
	paths  []string
	maxAge time.Duration
	wait   time.Duration
	commit string
	// history also reads each cluster's history.
	history bool
	// protectedBranch is set if the user has saved that the branch refuses pushes.
	protectedBranch bool
	// grace is that of the reader.
	grace time.Duration
	// head, if set, is the checkout to compare the clusters with.
	head localhead.Options
	// observer, if set, is asked about the clusters that have no agent.
	observer func(statefile.Store, *stateFlags, string, *scrub.Scrubber) stateObserver
}

func (a *app) statusCommand() *cobra.Command {
	f := &statusFlags{observer: a.observer}
	cmd := &cobra.Command{
		Use:   "status --state URL [CLUSTER...]",
		Short: "Show the status of clusters, machines and backups",
		Long: `Reads the status from the state. With --age-identity and a checkout, it also verifies the state's
integrity. Exits 1 unless all clusters in Git are Ready.

If no agent is running, this command observes the machines, which needs --age-identity and a checkout:
the current one, or else the saved one. If it cannot, health is Unknown: at once after 'ichor apply',
a minute after an agent has stopped, and after 'ichor agent --once' only if --max-age is set. It also
exits 1 if the agent has been down for a minute.

If the state's bucket does not respond, it observes the machines that HEAD of the checkout declares,
reports everything else as unknown, and exits 2.

With --commit, it exits 0 only once the nodes show that commit, and 1 as soon as the commit fails. If
a later commit supersedes it, the outcome of that one counts.`,
		Example: "  ichor status --state s3://ichor/prod\n  ichor status --wait 30m --commit HEAD\n  ichor status --state s3://ichor/prod prod --follow",
		RunE: func(cmd *cobra.Command, args []string) error {
			f.paths = a.paths
			if f.maxAge < 0 {
				return usageError(fmt.Errorf("--max-age %s is negative", f.maxAge), "use a duration such as 5m")
			}
			if f.wait < 0 || f.wait > 0 && f.follow {
				return usageError(errors.New("--wait requires a positive duration and cannot be used with --follow"), "use --wait 15m")
			}
			if f.commit != "" && f.follow {
				return usageError(errors.New("--commit cannot be used with --follow"), "use --commit with --wait 15m")
			}
			f.head = a.headOptions(f.fleet)
			f.protectedBranch = a.branchIsProtected
			if f.wait > 0 {
				f.grace = reconcile.DefaultMaxAge
			}
			if f.wait > 0 || f.commit != "" {
				return a.waitForStatus(cmd.Context(), f, args)
			}
			if f.follow {
				return a.followStatus(cmd.Context(), f, args)
			}
			return a.showStatus(cmd.Context(), f, args)
		},
	}
	f.state.add(cmd)
	flags := cmd.Flags()
	addOutput(flags, &f.output, "table", "json", "yaml")
	flags.BoolVarP(&f.follow, "follow", "f", false, "print the status again whenever it changes")
	flags.DurationVar(&f.wait, "wait", 0, "wait up to this long for the clusters to be Ready at the branch's head, and each backup to have a snapshot")
	flags.StringVar(&f.commit, "commit", "", "report the outcome of this commit: a revision of the checkout, such as HEAD, or a full hash")
	flags.DurationVar(&f.maxAge, "max-age", 0, "report Unknown if the status is older than this (default 1m; no limit after 'agent --once')")
	flags.StringVar(&f.fleet, "fleet", ".", "checkout of the fleet repository")
	return cmd
}

func (a *app) showStatus(ctx context.Context, f *statusFlags, clusters []string) error {
	status, err := a.readOrObserve(ctx, f, clusters)
	if err != nil {
		return err
	}
	if err := a.printStatus(f.output, status); err != nil {
		return err
	}
	if slices.ContainsFunc(status.Clusters, lacksState) {
		return cannot(errors.New("the status is incomplete, because the state cannot be read"), "")
	}
	if !allReady(status, clusters) {
		return errNo
	}
	return nil
}

// allReady ignores a retired cluster, which keeps its state, unless it was named.
func allReady(status *reconcile.Status, named []string) bool {
	return !slices.ContainsFunc(status.Clusters, func(c reconcile.ClusterStatus) bool {
		if c.Freshness != nil && c.Freshness.AgentDown {
			return true
		}
		return !c.Ready && (c.Reason != "NoCluster" || len(named) > 0)
	})
}

// followStatus prints the status whenever it differs from what was printed last.
func (a *app) followStatus(ctx context.Context, f *statusFlags, clusters []string) error {
	ticker := a.clock.NewTicker(2 * time.Second)
	defer ticker.Stop()
	last, failed := "", ""
	for {
		status, err := a.readOrObserve(ctx, f, clusters)
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil && err.Error() != failed:
			failed = err.Error()
			fmt.Fprintf(a.err, "ichor: %s\n", a.clean(failed))
		case err == nil:
			text, _ := json.Marshal(withoutAge(status))
			if string(text) != last {
				if last != "" && f.output == "table" {
					fmt.Fprintln(a.out)
				}
				if err := a.printStatus(f.output, status); err != nil {
					return err
				}
			}
			last, failed = string(text), ""
		}
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C():
		}
	}
}

// withoutAge returns the clusters without what changes on every heartbeat.
func withoutAge(status *reconcile.Status) []reconcile.ClusterStatus {
	clusters := slices.Clone(status.Clusters)
	for n, c := range clusters {
		clusters[n].Freshness = &reconcile.Freshness{Problem: c.Freshness.Problem, Observed: c.Freshness.Observed}
	}
	return clusters
}

// read reads the state of the named clusters, or of all.
func (f *statusFlags) read(ctx context.Context, clusters []string, now func() time.Time) (*reconcile.Status, error) {
	scrubber := scrub.New()
	store, err := f.state.open(ctx, scrubber, false)
	if err != nil {
		return nil, err
	}
	defer store.Close()
	if len(clusters) == 0 {
		if clusters, err = statefile.Clusters(ctx, store); err != nil {
			return nil, cannot(scrubber.Error(err), "")
		}
	}
	if len(clusters) == 0 {
		return nil, answerNo(errors.New("the state contains no cluster"), f.emptyStateHint())
	}
	reader := reconcile.StatusReader{Store: store, Sealer: f.sealer, Now: now, MaxAge: f.maxAge, History: f.history, Grace: f.grace}
	reader.ProtectedBranch = f.protectedBranch
	head := localhead.Read(f.head)
	reader.Checkout = func(c *reconcile.ClusterStatus) *reconcile.CheckoutStatus {
		return cmp.Or(head.Compare(c), head.Behind(c))
	}
	if f.observer != nil {
		reader.Observe = f.observer(store, &f.state, f.fleet, scrubber)
	}
	status, err := reader.Read(ctx, clusters)
	if errors.Is(err, statefile.ErrNotFound) {
		if unknown := checkClusterNames(ctx, store, clusters); unknown != nil {
			return nil, unknown
		}
	}
	if err != nil {
		return nil, cannot(scrubber.Error(err), "")
	}
	submit.AddQueued(ctx, status, store, f.fleet, now())
	submit.MarkReported(ctx, status, store)
	return status, nil
}

// emptyStateHint advises a run only if the checkout has a cluster to apply.
func (f *statusFlags) emptyStateHint() string {
	if checkout, err := gitsource.OpenCheckout(f.fleet); err == nil && !declaresClusters(checkout) {
		return "the checkout has none either; create one with 'ichor init' or 'ichor import', and commit it"
	}
	return "run 'ichor apply' or start 'ichor agent' with this --state; " +
		"for a running cluster, pass the --state that manages it, or if that is lost, run 'ichor cluster adopt CLUSTER --follow'"
}

// checkClusterNames returns an error for the first name that the state is known to lack.
func checkClusterNames(ctx context.Context, store statefile.Store, names []string) error {
	known, err := statefile.Clusters(ctx, store)
	n := slices.IndexFunc(names, func(name string) bool { return !slices.Contains(known, name) })
	if err != nil || n < 0 {
		return nil //nolint:nilerr // A failed listing does not prove that a name is missing.
	}
	return cannot(unknownClusterError{names[n], known}, "check the name and --state; a new cluster appears after 'ichor apply', or once an agent has read it")
}

// unknownClusterError is a [statefile.ErrNotFound] that lists the clusters of the state.
type unknownClusterError struct {
	name  string
	known []string
}

func (e unknownClusterError) Error() string {
	return fmt.Sprintf("the state contains no cluster %q; it has %s", e.name, cmp.Or(plural.List(e.known, 10), "none"))
}

func (unknownClusterError) Unwrap() error { return statefile.ErrNotFound }

// sealer makes the sealer of a cluster from a checkout and an identity.
func (f *statusFlags) sealer(name string) (*statefile.Sealer, error) {
	if len(f.state.identities) == 0 {
		return nil, errors.New("--age-identity is not set")
	}
	identities, err := f.state.load()
	if err != nil {
		return nil, err
	}
	bundle, err := bundleFromCheckout(f.fleet, name, identities, f.paths...)
	if err != nil {
		return nil, err
	}
	return access.Sealer(bundle)
}

// bundleFromCheckout opens the secrets bundle of a cluster from a checkout of the fleet repository.
func bundleFromCheckout(folder, name string, identities *sealed.Identities, saved ...string) (*talos.Bundle, error) {
	if folder == "" {
		return nil, fmt.Errorf("%w; set --fleet to a checkout", locate.ErrNotFound)
	}
	fleet, _ := loadTree(folder, saved...)
	if fleet.Cluster(name) == nil && len(saved) > 0 {
		fleet, _ = loadTree(folder) // Another fleet of the repository may share the state.
	}
	cluster := fleet.Cluster(name)
	if cluster == nil {
		return nil, fmt.Errorf("%s contains no valid TalosCluster %s; set --fleet to a checkout, or run 'ichor validate' to find errors", folder, name)
	}
	file, data, err := fleet.ReadRef(cluster.Source.File, cluster.Spec.Secrets)
	if err != nil {
		return nil, err
	}
	plain, _, err := identities.Open(file, data)
	if err != nil {
		return nil, err
	}
	return talos.LoadBundle(plain)
}

func (a *app) printStatus(output string, status *reconcile.Status) error {
	if output == "json" || output == "yaml" {
		return a.encode(output, status)
	}
	for n, c := range status.Clusters {
		if n > 0 {
			fmt.Fprintln(a.out)
		}
		a.printCluster(c)
	}
	return nil
}
