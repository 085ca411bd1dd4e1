package main

import (
	"cmp"
	"context"
	"errors"
	"io"
	"sync"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/change"
	"ichor.maesh.dev/cmd/ichor/internal/operate/foreground"
	"ichor.maesh.dev/cmd/ichor/internal/screen"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/plan"
	"ichor.maesh.dev/reconcile/setup"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/validate"
)

// exitChanges is how plan ends with --detailed-exitcode where something would change.
const exitChanges = 3

// planFlags are the command line of plan.
type planFlags struct {
	state    stateFlags
	base     string
	output   string
	live     bool
	detailed bool
	// showUnknown shows running values that may be secrets.
	showUnknown bool
	trusted     []string
	comment     commentFlags
	// only, if set, is the one cluster to plan.
	only    string
	signers signerFlags
	// bases, if not nil, has the clusters that are known to be on another commit than the base.
	bases map[string]plan.RefusedBase
	// unfinished says, by cluster, why the applied commit has not succeeded. It is nil in a live plan.
	unfinished map[string]string
	// run is set if the plan precedes a foreground run.
	run *foreground.PlanRequest
}

func (a *app) planCommand() *cobra.Command {
	f := &planFlags{}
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
				a.onlyReads()
			}
			if namesCluster(cmd, args) {
				f.only = args[0]
			}
			return a.plan(cmd.Context(), f, a.fleet.Dir)
		},
	}
	f.state.add(cmd)
	flags := cmd.Flags()
	f.comment.add(flags)
	f.signers.add(flags)
	flags.StringVar(&f.base, "base", "", "branch, tag or commit to compare with")
	addOutput(flags, &f.output, "text", "markdown", "json")
	addClusterFilter(flags, &f.only)
	flags.BoolVar(&f.live, "live", false, "compare with the running machines")
	flags.BoolVar(&f.showUnknown, "show-unknown", false, "show running values that no plain file in Git has; they may be secrets, so this needs a terminal")
	flags.BoolVar(&f.detailed, "detailed-exitcode", false, "exit 3 if there are changes")
	flags.StringSliceVar(&f.trusted, "trust-maintenance-network", nil,
		"CIDR in which new machines are configured without a fingerprint (may be repeated)")
	return cmd
}

// writePlan writes a plan as text.
func (a *app) writePlan(report *plan.Report, w io.Writer) error {
	if a.verbose {
		return report.WriteTextAndDiffs(w, screen.Verbatim(w))
	}
	return report.WriteBrief(w)
}

func (a *app) plan(ctx context.Context, f *planFlags, path string) error {
	asText := func(report *plan.Report, w io.Writer) error { return a.writePlan(report, w) }
	write := map[string]func(*plan.Report, io.Writer) error{"text": asText, "markdown": (*plan.Report).WriteMarkdown,
		"json": (*plan.Report).WriteJSON}[f.output]
	// One that the environment gives is for the commands that need it.
	if f.state.url != "" && f.base != "" && !f.live && !a.isDefault("state") {
		return failure.New(errors.New("--state requires --live if --base is set"), "add --live")
	}
	if f.showUnknown && (f.comment.enabled || !a.printsToTerminal()) {
		return failure.New(errors.New("--show-unknown can print secrets, so it writes only to a terminal"), "run it without --comment, a pipe or a redirection")
	}
	scrubber := scrub.New()
	f.comment.cluster = f.only
	comment, err := a.commenter(&f.comment, path, scrubber)
	if err != nil {
		return err
	}
	c, err := a.loadChange(ctx, f, path)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := requireCluster(c, f.only); err != nil {
		return err
	}
	report, err := a.planChange(ctx, f, c, scrubber)
	if err != nil {
		return err
	}
	if err := write(report, a.out); err != nil {
		return failure.New(err, "")
	}
	a.printAround(c.Repo)
	if c.Base != nil {
		a.printBase(c.Base)
	}
	return cmp.Or(comment(ctx, report), f.end(report))
}

// planChange validates a change and plans it.
func (a *app) planChange(ctx context.Context, f *planFlags, c *change.Change, scrubber *scrub.Scrubber) (*plan.Report, error) {
	for _, finding := range c.Uncompared {
		if f.only == "" || f.only == finding.Cluster { // The plan would create the cluster again.
			return nil, failure.New(errors.New(finding.Message), "")
		}
	}
	identities, err := f.state.load()
	if err != nil {
		return nil, failure.New(err, "")
	}
	options := plan.Options{Now: a.clock.Now(), Identities: identities, Scrubber: scrubber, Cluster: f.only, ShowUnknown: f.showUnknown}
	options.ShareDiffs = f.output == "text" || f.output == "markdown"
	if options.TrustedNetworks, err = parseNetworks(f.trusted); err != nil {
		return nil, err
	}
	engine, err := a.engine()
	if err != nil {
		return nil, err
	}
	if f.live {
		if err := access.CheckProxy(ctx, c.Proposal.Fleet); err != nil {
			return nil, err
		}
		closeState, look, err := f.look(ctx, a, scrubber)
		if err != nil {
			return nil, err
		}
		defer closeState()
		options.Look = look
	}
	asked := plan.Change{Base: c.Old, Proposed: c.Proposal.Fleet, Problems: c.Proposal.Problems, Unfinished: f.unfinished}
	if c.Base != nil {
		asked.BaseCommit = c.Base.Tip.Commit
	}
	asked.RefusedBase = f.bases
	if f.bases == nil {
		asked.RefusedBase = c.RefusedBase(engine)
	}
	asked.Findings, err = change.PlanFindings(ctx, engine, c, asked.RefusedBase, options)
	if err != nil {
		return nil, failure.New(err, "this is a bug in ichor; please report it")
	}
	if f.only != "" {
		asked.Findings = xslices.Filter(asked.Findings, func(finding validate.Finding) bool { return finding.Cluster == "" || finding.Cluster == f.only })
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
func (f *planFlags) end(report *plan.Report) error {
	switch {
	case report.Refused:
		return errNo
	case report.Changes && f.detailed:
		return &exitError{code: exitChanges}
	}
	return nil
}

// look opens what --live reads. Nothing is written to it.
func (f *planFlags) look(ctx context.Context, a *app, scrubber *scrub.Scrubber) (func(), *plan.Look, error) {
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
		client := talos.NewClient(bundle, talos.ClientOptions{Clock: a.clock, Scrubber: scrubber, ReadOnly: true})
		mu.Lock()
		defer mu.Unlock()
		clients = append(clients, client)
		return plan.TalosNodes(client)
	}}
	look.Kubernetes = reconcile.OpenKubernetes(a.clock.Now)
	if f.state.url == "" {
		return closeClients, look, nil
	}
	store, err := f.state.open(ctx, scrubber)
	if err != nil {
		return nil, nil, err
	}
	look.Mark = objectstore.LocationHash(store)
	if f.run != nil {
		look.Foreground = &f.run.Foreground
	}
	if f.run != nil || f.signers.allowed != "" {
		look.Submissions = func(ctx context.Context, cluster string) (plan.Submissions, error) {
			return f.submissions(ctx, store, cluster, a.clock.Now())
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
