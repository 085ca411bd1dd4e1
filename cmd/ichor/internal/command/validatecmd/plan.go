package validatecmd

import (
	"cmp"
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/change"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/operate/foreground"
	"ichor.maesh.dev/cmd/ichor/internal/screen"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/plan"
	"ichor.maesh.dev/reconcile/setup"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/validate"
)

// exitChanges is how plan ends with --detailed-exitcode where something would change.
const exitChanges = 3

// PlanFlags are the command line of plan.
type PlanFlags struct {
	State    cli.StateFlags
	base     string
	output   string
	Live     bool
	detailed bool
	// showUnknown shows running values that may be secrets.
	showUnknown bool
	Trusted     []string
	comment     commentFlags
	// Only, if set, is the one cluster to plan.
	Only    string
	Signers cli.SignerFlags
	// Bases, if not nil, has the clusters that are known to be on another commit than the base.
	Bases map[string]plan.RefusedBase
	// unfinished says, by cluster, why the applied commit has not succeeded. It is nil in a live plan.
	unfinished map[string]string
	// Run is set if the plan precedes a foreground run.
	Run *foreground.PlanRequest
}

func PlanCommand(a *cli.App) *cobra.Command {
	f := &PlanFlags{}
	cmd := &cobra.Command{
		Use:   "plan [PATH | CLUSTER]",
		Short: "Preview what the agent would do for a change",
		Long: `Applies the branch's changes to the tip of --base and simulates the agent. Shows the settings
that change, what happens to each machine, and rule violations. --verbose adds each step and the
config diffs, with secrets redacted. Nothing is changed.
With --state and without --base, each cluster is compared with its applied commit. With
--age-identity too, the plan is that of 'ichor apply --dry-run', including uncommitted edits.

With --live, it starts from the running machines and asks them for a dry run; this needs
--age-identity. Add --state to include the agent's state, and --allowed-signers for its operations.

With --comment, it also keeps the plan in one comment on the pull request. In a CI job, it reads
the token from GITHUB_TOKEN, GITLAB_TOKEN or GITEA_TOKEN.

Exits 1 if the change is refused, and 2 if planning fails.`,
		Example: `  ichor plan --base origin/main
  ichor plan --base origin/main -o markdown --comment
  ichor plan --live --age-identity key.txt --state s3://ichor/prod`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if !f.mayBeLive() && !f.comment.enabled {
				a.OnlyReads()
			}
			if cli.NamesCluster(cmd, args) {
				f.Only = args[0]
			}
			return runPlan(cmd.Context(), a, f, a.Fleet.Dir)
		},
	}
	f.State.Add(cmd)
	flags := cmd.Flags()
	f.comment.add(flags)
	f.Signers.Add(flags)
	flags.StringVar(&f.base, "base", "", "branch, tag or commit to compare with")
	cli.AddOutput(flags, &f.output, "text", "markdown", "json")
	cli.AddClusterFilter(flags, &f.Only)
	flags.BoolVar(&f.Live, "live", false, "compare with the running machines")
	flags.BoolVar(&f.showUnknown, "show-unknown", false, "show running values that no plain file in Git has; they may be secrets, so this needs a terminal")
	flags.BoolVar(&f.detailed, "detailed-exitcode", false, "exit 3 if there are changes")
	flags.StringSliceVar(&f.Trusted, "trust-maintenance-network", nil,
		"CIDR in which new machines are configured without a fingerprint (may be repeated)")
	return cmd
}

// WritePlan writes a plan as text.
func WritePlan(a *cli.App, report *plan.Report, w io.Writer) error {
	if a.Verbose {
		return report.WriteTextAndDiffs(w, screen.Verbatim(w))
	}
	return report.WriteBrief(w)
}

func runPlan(ctx context.Context, a *cli.App, f *PlanFlags, path string) error {
	asText := func(report *plan.Report, w io.Writer) error { return WritePlan(a, report, w) }
	write := map[string]func(*plan.Report, io.Writer) error{"text": asText, "markdown": (*plan.Report).WriteMarkdown,
		"json": (*plan.Report).WriteJSON}[f.output]
	// One that the environment gives is for the commands that need it.
	if f.State.URL != "" && f.base != "" && !f.Live && !a.IsDefault("state") {
		return failure.New(errors.New("--state requires --live if --base is set"), "add --live")
	}
	if f.showUnknown && (f.comment.enabled || !a.PrintsToTerminal()) {
		return failure.New(errors.New("--show-unknown can print secrets, so it writes only to a terminal"), "run it without --comment, a pipe or a redirection")
	}
	scrubber := scrub.New()
	f.comment.cluster = f.Only
	comment, err := commenter(a, &f.comment, path, scrubber)
	if err != nil {
		return err
	}
	c, err := loadChange(ctx, a, f, path)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := cli.RequireCluster(c, f.Only); err != nil {
		return err
	}
	report, err := PlanChange(ctx, a, f, c, scrubber)
	if err != nil {
		return err
	}
	if err := write(report, a.Out); err != nil {
		return failure.New(err, "")
	}
	printAround(a, c.Repo)
	if c.Base != nil {
		printBase(a, c.Base)
	}
	return cmp.Or(comment(ctx, report), f.end(report))
}

// PlanChange validates a change and plans it.
func PlanChange(ctx context.Context, a *cli.App, f *PlanFlags, c *change.Change, scrubber *scrub.Scrubber) (*plan.Report, error) {
	for _, finding := range c.Uncompared {
		if f.Only == "" || f.Only == finding.Cluster { // The plan would create the cluster again.
			return nil, failure.New(errors.New(finding.Message), "")
		}
	}
	identities, err := f.State.Load()
	if err != nil {
		return nil, failure.New(err, "")
	}
	options := plan.Options{Now: a.Clock.Now(), Identities: identities, Scrubber: scrubber, Cluster: f.Only, ShowUnknown: f.showUnknown}
	options.ShareDiffs = f.output == "text" || f.output == "markdown"
	if options.TrustedNetworks, err = cli.ParseNetworks(f.Trusted); err != nil {
		return nil, err
	}
	engine, err := a.Engine()
	if err != nil {
		return nil, err
	}
	if f.Live {
		if err := access.CheckProxy(ctx, c.Proposal.Fleet); err != nil {
			return nil, err
		}
		closeState, look, err := f.Look(ctx, a, scrubber)
		if err != nil {
			return nil, err
		}
		defer closeState()
		options.Look = look
	}
	asked := plan.Change{Base: c.Old, History: c.History, Proposed: c.Proposal.Fleet, Problems: c.Proposal.Problems, Unfinished: f.unfinished}
	if c.Base != nil {
		asked.BaseCommit = c.Base.Tip.Commit
	}
	asked.RefusedBase = f.Bases
	if f.Bases == nil {
		asked.RefusedBase = c.RefusedBase(engine)
	}
	asked.Findings, err = change.PlanFindings(ctx, engine, c, asked.RefusedBase, options)
	if err != nil {
		return nil, failure.New(err, "this is a bug in ichor; please report it")
	}
	if f.Only != "" {
		asked.Findings = xslices.Filter(asked.Findings, func(finding validate.Finding) bool { return finding.Cluster == "" || finding.Cluster == f.Only })
	}
	report, err := plan.Of(ctx, asked, options)
	if err != nil {
		return nil, failure.New(err, "")
	}
	if err := c.CheckBase(); err != nil {
		return nil, err
	}
	return report, nil
}

// end is how the command ends after it has printed its plan.
func (f *PlanFlags) end(report *plan.Report) error {
	switch {
	case report.Refused:
		return cli.ErrNo
	case report.Changes && f.detailed:
		return &cli.ExitError{Code: exitChanges}
	}
	return nil
}

// Look opens what --live reads. Nothing is written to it.
func (f *PlanFlags) Look(ctx context.Context, a *cli.App, scrubber *scrub.Scrubber) (func(), *plan.Look, error) {
	var mu sync.Mutex
	var clients []*talos.Client
	closeClients := func() {
		mu.Lock()
		defer mu.Unlock()
		for _, client := range clients {
			_ = client.Close()
		}
	}
	look := &plan.Look{Nodes: func(bundle *secretbundle.Bundle) plan.Nodes {
		client := talos.NewClient(bundle, talos.ClientOptions{Clock: a.Clock, Scrubber: scrubber, ReadOnly: true})
		mu.Lock()
		defer mu.Unlock()
		clients = append(clients, client)
		return plan.TalosNodes(client)
	}}
	look.Kubernetes = reconcile.OpenKubernetes(a.Clock.Now)
	if f.State.URL == "" {
		return closeClients, look, nil
	}
	store, err := f.State.Open(ctx, scrubber)
	if err != nil {
		return nil, nil, err
	}
	look.Mark = objectstore.LocationHash(store)
	if f.Run != nil {
		look.Foreground = &f.Run.Foreground
	}
	if f.Run != nil || f.Signers.Allowed != "" {
		look.Submissions = func(ctx context.Context, cluster string) (plan.Submissions, error) {
			return f.submissions(ctx, store, cluster, a.Clock.Now())
		}
	}
	look.State = func(ctx context.Context, cluster string, bundle *secretbundle.Bundle) (*clusterstate.State, error) {
		sealer, err := setup.Sealer(bundle)
		if err != nil {
			return nil, err
		}
		state, err := access.LoadState(ctx, store, cluster, sealer)
		if errors.Is(err, objectstore.ErrNotFound) {
			return nil, nil
		}
		return state, err
	}
	return func() {
		closeClients()
		_ = store.Close()
	}, look, nil
}

// submissions reads what a live plan needs to forecast a cluster's operations.
func (f *PlanFlags) submissions(ctx context.Context, store objectstore.Store, cluster string, now time.Time) (found plan.Submissions, err error) {
	found.Signers, err = f.Signers.Load()
	if err != nil {
		return found, err
	}
	found.Inbox, _, err = statefile.ReadInbox(ctx, store, cluster, operation.OldestRemembered(now))
	if err != nil || f.Run == nil {
		return found, err
	}
	found.Git = f.Run.Operations
	found.Only = f.Run.Only
	if f.Run.Draft != nil {
		found.Inbox = append(found.Inbox, f.Run.Draft.File)
	}
	beat, err := access.ReadHeartbeat(ctx, store, cluster)
	found.RunExisting = f.Run.Existing
	if beat.Stop != nil && beat.Stop.Commit == f.Run.Commit {
		found.Refused = beat.Stop.Refused
	}
	return found, err
}
