package main

import (
	"cmp"
	"context"
	"io"
	"path/filepath"
	"time"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/change"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/localpath"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/userconfig"
	"ichor.maesh.dev/cmd/ichor/internal/operate/foreground"
	"ichor.maesh.dev/internal/file/fileurl"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/plan"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
)

func (a *app) console() foreground.Console {
	return foreground.Console{Out: a.out, Err: a.err, Interactive: a.interactive, Verbose: a.verbose, Clock: a.clock,
		ReadLine: a.readLine, StartDisplay: a.startDisplay}
}

func (a *app) runner(f *applyFlags) *foreground.Runner {
	return &foreground.Runner{
		Console: a.console(), Host: applyHost{a, f}, Dir: f.fleet, Paths: f.agent.git.Paths,
		Yes: f.yes, DryRun: f.dryRun, AllowRewind: f.agent.allowRewind, Existing: f.agent.existing,
		Timeout: f.timeout, Timing: core.DefaultTiming().Scaled(f.agent.timeScale),
		LogDir: userconfig.LogDir(a.getenv),
	}
}

// applyHost implements [foreground.Host] with the commands plan, agent and status.
type applyHost struct {
	app   *app
	flags *applyFlags
}

func (h applyHost) PrepareState() error { return h.app.prepareState(&h.flags.agent.state) }

func (h applyHost) WritePlan(report *plan.Report, out io.Writer) error {
	return h.app.writePlan(report, out)
}

func (h applyHost) PrintStatus(c status.ClusterStatus) { h.app.printOutcome(c) }

func (h applyHost) NextCommand(line string) string { return h.app.nextCommand(line) }

func (h applyHost) OpenState(ctx context.Context, scrubber *scrub.Scrubber) (objectstore.Store, error) {
	return h.flags.agent.state.open(ctx, scrubber)
}

func (h applyHost) Status(ctx context.Context, cluster string) (status.ClusterStatus, error) {
	current, err := (&statusFlags{state: h.flags.agent.state, fleet: h.flags.fleet, paths: h.app.paths}).read(ctx, []string{cluster}, h.app.clock.Now)
	if err != nil {
		return status.ClusterStatus{}, err
	}
	return current.Clusters[0], nil
}

func (h applyHost) AwaitCommit(ctx context.Context, commit string, clusters []string) error {
	f := h.flags
	follow := &statusFlags{state: f.agent.state, output: "table", fleet: f.fleet, paths: h.app.paths, commit: commit, wait: cmp.Or(f.timeout, noLimit),
		head: h.app.headDescriber()}
	follow.protectedBranch = h.app.branchIsProtected
	return h.app.waitForStatus(ctx, follow, clusters)
}

func (h applyHost) WithAgent(ctx context.Context, options foreground.AgentOptions, run func(context.Context, *reconcile.Agent) error) error {
	settings := h.flags.agent
	settings.once = true
	settings.git.URL = fileurl.Native.URL(options.Checkout.Dir)
	settings.checkout = options.Checkout
	settings.clone = options.Clone
	settings.allowRewind = options.AllowRewind
	settings.runLog = options.Log
	settings.existing = options.Existing
	if !h.app.verbose && settings.logLevel == "error" {
		settings.logLevel = "error+4" // The display and the outcome have the same failures.
	}
	return h.app.runAgent(ctx, &settings, run)
}

func (h applyHost) Plan(ctx context.Context, request foreground.PlanRequest) (*plan.Report, error) {
	f := h.flags.agent
	request.TimeScale = f.timeScale
	flags := &planFlags{state: f.state, live: true, trusted: f.trusted, only: request.Cluster.Metadata.Name,
		signers: f.signers, bases: map[string]plan.RefusedBase{}, run: &request}
	if request.Draft != nil {
		flags.signers.draft = request.Draft.Signer
	}
	if request.Fleet != nil {
		return h.planUnchanged(ctx, flags)
	}
	dir := request.Checkout.Dir
	for _, root := range f.git.Paths {
		if localpath.Within(root, request.Cluster.Source.File) {
			dir = filepath.Join(request.Checkout.Dir, root)
		}
	}
	c, err := change.LoadSince(dir, nil, request.Base)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return h.app.planChange(ctx, flags, c, scrub.New())
}

// planUnchanged plans a run that stays on the applied commit, which needs no validation.
func (h applyHost) planUnchanged(ctx context.Context, f *planFlags) (*plan.Report, error) {
	identities, err := f.state.load()
	if err != nil {
		return nil, err
	}
	networks, err := parseNetworks(f.trusted)
	if err != nil {
		return nil, err
	}
	scrubber := scrub.New()
	release, look, err := f.look(ctx, h.app, scrubber)
	if err != nil {
		return nil, err
	}
	defer release()
	return plan.Of(ctx, plan.Change{Base: f.run.Fleet, BaseCommit: f.run.Base, Proposed: f.run.Fleet},
		plan.Options{Now: h.app.clock.Now(), Identities: identities, Scrubber: scrubber, Cluster: f.only, TrustedNetworks: networks, Look: look})
}

// submissions reads what a live plan needs to forecast a cluster's operations.
func (f *planFlags) submissions(ctx context.Context, store objectstore.Store, cluster string, now time.Time) (found plan.Submissions, err error) {
	found.Signers, err = f.signers.load()
	if err != nil {
		return found, err
	}
	found.Inbox, _, err = statefile.ReadInbox(ctx, store, cluster, operation.OldestRemembered(now))
	if err != nil || f.run == nil {
		return found, err
	}
	found.Git = f.run.Operations
	found.Only = f.run.Only
	if f.run.Draft != nil {
		found.Inbox = append(found.Inbox, f.run.Draft.File)
	}
	beat, err := access.ReadHeartbeat(ctx, store, cluster)
	found.RunExisting = f.run.Existing
	if beat.Stop != nil && beat.Stop.Commit == f.run.Commit {
		found.Refused = beat.Stop.Refused
	}
	return found, err
}
