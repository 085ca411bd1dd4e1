package applycmd

import (
	"cmp"
	"context"
	"io"
	"path/filepath"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/change"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/localpath"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/userconfig"
	"ichor.maesh.dev/cmd/ichor/internal/command/agentcmd"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/command/statuscmd"
	"ichor.maesh.dev/cmd/ichor/internal/command/validatecmd"
	"ichor.maesh.dev/cmd/ichor/internal/operate/foreground"
	"ichor.maesh.dev/internal/file/fileurl"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/plan"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/objectstore"
)

func Console(a *cli.App) foreground.Console {
	return foreground.Console{Out: a.Out, Err: a.Err, Interactive: a.Interactive, Verbose: a.Verbose, Clock: a.Clock,
		ReadLine: a.ReadLine, StartDisplay: a.StartDisplay}
}

func Runner(a *cli.App, f *ApplyFlags) *foreground.Runner {
	return &foreground.Runner{
		Console: Console(a), Host: ApplyHost{a, f}, Dir: f.Fleet, Paths: f.Agent.Git.Paths,
		Yes: f.yes, DryRun: f.DryRun, AllowRewind: f.Agent.AllowRewind, Existing: f.Agent.Existing,
		Timeout: f.timeout, Timing: core.DefaultTiming().Scaled(f.Agent.TimeScale),
		LogDir: userconfig.LogDir(a.Getenv),
	}
}

// ApplyHost implements [foreground.Host] with the commands plan, agent and status.
type ApplyHost struct {
	App   *cli.App
	Flags *ApplyFlags
}

func (h ApplyHost) PrepareState() error { return prepareState(h.App, &h.Flags.Agent.State) }

func (h ApplyHost) WritePlan(report *plan.Report, out io.Writer) error {
	return validatecmd.WritePlan(h.App, report, out)
}

func (h ApplyHost) PrintStatus(c status.ClusterStatus) { statuscmd.PrintOutcome(h.App, c) }

func (h ApplyHost) NextCommand(line string) string { return h.App.NextCommand(line) }

func (h ApplyHost) OpenState(ctx context.Context, scrubber *scrub.Scrubber) (objectstore.Store, error) {
	return h.Flags.Agent.State.Open(ctx, scrubber)
}

func (h ApplyHost) Status(ctx context.Context, cluster string) (status.ClusterStatus, error) {
	current, err := (&statuscmd.StatusFlags{State: h.Flags.Agent.State, Fleet: h.Flags.Fleet, Paths: h.App.Paths}).Read(ctx, []string{cluster}, h.App.Clock.Now)
	if err != nil {
		return status.ClusterStatus{}, err
	}
	return current.Clusters[0], nil
}

func (h ApplyHost) AwaitCommit(ctx context.Context, commit string, clusters []string) error {
	f := h.Flags
	follow := &statuscmd.StatusFlags{State: f.Agent.State, Output: "table", Fleet: f.Fleet, Paths: h.App.Paths, Commit: commit, Wait: cmp.Or(f.timeout, statuscmd.NoLimit),
		Head: statuscmd.HeadDescriber(h.App)}
	follow.ProtectedBranch = h.App.BranchIsProtected
	return statuscmd.WaitForStatus(ctx, h.App, follow, clusters)
}

func (h ApplyHost) WithAgent(ctx context.Context, options foreground.AgentOptions, run func(context.Context, *reconcile.Agent) error) error {
	settings := h.Flags.Agent
	settings.Once = true
	settings.Git.URL = fileurl.Native.URL(options.Checkout.Dir)
	settings.Checkout = options.Checkout
	settings.Clone = options.Clone
	settings.AllowRewind = options.AllowRewind
	settings.RunLog = options.Log
	settings.Existing = options.Existing
	if !h.App.Verbose && settings.LogLevel == "error" {
		settings.LogLevel = "error+4" // The display and the outcome have the same failures.
	}
	return agentcmd.RunAgent(ctx, h.App, &settings, run)
}

func (h ApplyHost) Plan(ctx context.Context, request foreground.PlanRequest) (*plan.Report, error) {
	f := h.Flags.Agent
	request.TimeScale = f.TimeScale
	flags := &validatecmd.PlanFlags{State: f.State, Live: true, Trusted: f.Trusted, Only: request.Cluster.Metadata.Name,
		Signers: f.Signers, Bases: map[string]plan.RefusedBase{}, Run: &request}
	if request.Draft != nil {
		flags.Signers.Draft = request.Draft.Signer
	}
	if request.Fleet != nil {
		return h.planUnchanged(ctx, flags)
	}
	dir := request.Checkout.Dir
	for _, root := range f.Git.Paths {
		if localpath.Within(root, request.Cluster.Source.File) {
			dir = filepath.Join(request.Checkout.Dir, root)
		}
	}
	c, err := change.LoadSince(dir, nil, request.Base)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return validatecmd.PlanChange(ctx, h.App, flags, c, scrub.New())
}

// planUnchanged plans a run that stays on the applied commit, which needs no validation.
func (h ApplyHost) planUnchanged(ctx context.Context, f *validatecmd.PlanFlags) (*plan.Report, error) {
	identities, err := f.State.Load()
	if err != nil {
		return nil, err
	}
	networks, err := cli.ParseNetworks(f.Trusted)
	if err != nil {
		return nil, err
	}
	scrubber := scrub.New()
	release, look, err := f.Look(ctx, h.App, scrubber)
	if err != nil {
		return nil, err
	}
	defer release()
	return plan.Of(ctx, plan.Change{Base: f.Run.Fleet, BaseCommit: f.Run.Base, Proposed: f.Run.Fleet},
		plan.Options{Now: h.App.Clock.Now(), Identities: identities, Scrubber: scrubber, Cluster: f.Only, TrustedNetworks: networks, Look: look})
}
