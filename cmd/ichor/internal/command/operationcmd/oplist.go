package operationcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/operate/submit"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/helper/parallel"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/reconcile/runop"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
)

// opLookFlags say where operations are looked for.
type opLookFlags struct {
	workspace cli.WorkspaceFlags
	state     cli.StateFlags
	cluster   string
	output    string
}

func (f *opLookFlags) add(cmd *cobra.Command) {
	f.workspace.Add(cmd)
	f.state.Add(cmd)
	flags := cmd.Flags()
	flags.StringVar(&f.cluster, "cluster", "", "name of the cluster (default: all)")
	cli.AddOutput(flags, &f.output, "text", "json", "yaml")
}

// opListFlags are the command line of 'ichor operation list'.
type opListFlags struct {
	opLookFlags
	all bool
}

// opList is the answer of 'ichor operation list' in JSON.
type opList struct {
	Operations []runop.Entry `json:"operations"`
}

func opListCommand(a *cli.App) *cobra.Command {
	f := &opListFlags{}
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List operations",
		Long: `Lists the operations in the state, oldest first, and then those in Git that no agent has seen.
Either source is enough.`,
		Example: "  ichor operation list --state s3://ichor/prod",
		Args:    cobra.NoArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return runOpList(cmd.Context(), a, f) },
	}
	f.add(cmd)
	cmd.Flags().BoolVar(&f.all, "all", false, "include expired operations that no agent has seen")
	return cmd
}

// opLook is what was found of operations.
type opLook struct {
	workspace *submit.Workspace
	store     objectstore.Store
	scrubber  *scrub.Scrubber
	clusters  []status.ClusterStatus
	inbox     []*schema.TalosOperation
}

func (l *opLook) close() {
	if l.workspace != nil {
		l.workspace.Close()
	}
	if l.store != nil {
		_ = l.store.Close()
	}
}

// fleet is nil where there is no repository here.
func (l *opLook) fleet() *schema.Fleet {
	if l.workspace == nil {
		return nil
	}
	return l.workspace.Fleet
}

// sealer makes what a cluster's state is checked with.
func (l *opLook) sealer(f *cli.StateFlags) func(string) (*statefile.Sealer, error) {
	return func(name string) (*statefile.Sealer, error) {
		if l.workspace == nil || l.workspace.Fleet.Cluster(name) == nil {
			return nil, fmt.Errorf("TalosCluster %s not found; set --repo to a checkout", name)
		}
		return access.FleetSealer(l.workspace.Fleet, l.workspace.Fleet.Cluster(name), f.Identities)
	}
}

// lookAtOperations reads the repository, where there is one, and the state, where it is named.
func lookAtOperations(ctx context.Context, a *cli.App, f *opLookFlags, wanted inboxFilter) (*opLook, error) {
	l := &opLook{scrubber: scrub.New()}
	var err error
	f.workspace.Cluster = f.cluster
	l.workspace, err = a.OpenWorkspace(ctx, &f.workspace, false)
	if err != nil && !(errors.Is(err, gitsource.ErrNoCheckout) && f.state.URL != "") {
		return nil, err
	}
	if f.state.URL == "" {
		fmt.Fprintln(a.Err, "Showing only the files in Git; set --state URL to see their status")
		return l, nil
	}
	if err := l.readState(ctx, f, wanted); err != nil {
		l.close()
		return nil, err
	}
	return l, nil
}

func (l *opLook) readState(ctx context.Context, f *opLookFlags, wanted inboxFilter) (err error) {
	if l.store, err = f.state.Open(ctx, l.scrubber); err != nil {
		return err
	}
	names := []string{f.cluster}
	if f.cluster == "" {
		if names, err = statefile.Clusters(ctx, l.store); err != nil {
			return failure.New(l.scrubber.Error(err), "")
		}
	}
	status, err := status.StatusReader{Store: l.store, Sealer: l.sealer(&f.state)}.Read(ctx, names)
	if err == nil {
		l.clusters = status.Clusters
	} else if f.cluster == "" || !errors.Is(err, objectstore.ErrNotFound) {
		return failure.New(l.scrubber.Error(err), "")
	}
	if fleet := l.fleet(); fleet != nil && f.cluster == "" { // A cluster can have an inbox before it has a state.
		names = append(names, fleet.ClusterNames()...)
	}
	slices.Sort(names)
	if err := l.readInboxes(ctx, slices.Compact(names), wanted); err != nil {
		return failure.New(l.scrubber.Error(err), "")
	}
	return nil
}

// inboxFilter selects the files to read in an inbox, given the operations in the cluster's state.
type inboxFilter = func(known []status.OperationStatus) func(statefile.InboxFile) bool

func (l *opLook) readInboxes(ctx context.Context, clusters []string, wanted inboxFilter) error {
	signed, err := parallel.Map(ctx, status.ParallelReads, clusters, func(ctx context.Context, name string) ([]status.QueuedOperation, error) {
		var known []status.OperationStatus
		if c := xslices.Find(l.clusters, func(c status.ClusterStatus) bool { return c.Name == name }); c != nil {
			known = c.Operations
		}
		inbox, err := submit.ListInbox(ctx, l.store, name)
		if err != nil {
			return nil, err
		}
		return submit.SignedIn(ctx, inbox, wanted(known))
	})
	l.inbox = xslices.Map(slices.Concat(signed...), func(op status.QueuedOperation) *schema.TalosOperation { return op.TalosOperation })
	return err
}

// entries are the operations of the cluster that is asked for, or of all.
func (l *opLook) entries(a *cli.App, f *opLookFlags, all bool) []runop.Entry {
	entries := runop.List(l.fleet(), l.clusters, a.Clock.Now(), all)
	for _, queued := range runop.List(&schema.Fleet{Operations: l.inbox}, nil, a.Clock.Now(), all) {
		if !slices.ContainsFunc(entries, func(e runop.Entry) bool { return e.Digest == queued.Digest }) {
			queued.Source = "inbox"
			entries = append(entries, queued)
		}
	}
	found := []runop.Entry{}
	for _, entry := range entries {
		if f.cluster == "" || entry.Cluster == f.cluster {
			found = append(found, entry)
		}
	}
	return found
}

func runOpList(ctx context.Context, a *cli.App, f *opListFlags) error {
	l, err := lookAtOperations(ctx, a, &f.opLookFlags, func(known []status.OperationStatus) func(statefile.InboxFile) bool {
		if f.all {
			return func(statefile.InboxFile) bool { return true }
		}
		return submit.MayWait(known, a.Clock.Now())
	})
	if err != nil {
		return err
	}
	defer l.close()
	entries := l.entries(a, &f.opLookFlags, f.all)
	if f.output != "text" {
		return a.Encode(f.output, opList{entries})
	}
	if len(entries) == 0 {
		fmt.Fprintln(a.Err, "No operations found")
		return nil
	}
	table := a.Table("SINCE", "KIND", "TARGET")
	fmt.Fprintln(table, "CLUSTER\tOPERATION\tKIND\tTARGET\tPHASE\tSTEP\tSINCE")
	for _, e := range entries {
		kind, phase, step, since := e.Kind, e.Phase, clusterstate.StepName(e.Step), e.FirstSeen
		if e.Action != "" {
			kind += "/" + e.Action
		}
		if !e.Seen {
			phase, since = "(not seen)", "-"
		}
		switch {
		case e.FinishedAt != "":
			step, since = "", e.FinishedAt
		case len(e.Steps) > 0:
			since = e.Steps[len(e.Steps)-1].At
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n", a.Clean(e.Cluster), a.Clean(e.Name), a.Clean(kind), a.Clean(e.Target), a.Clean(phase), a.Clean(cmp.Or(step, "-")), a.Clean(since))
	}
	return table.Flush()
}
