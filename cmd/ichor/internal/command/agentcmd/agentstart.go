package agentcmd

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/watched"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/setup"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/statefile/objectstore"
)

// startRetry is the time between the attempts at a step of the agent's start.
const startRetry = 5 * time.Second

// agentStart turns the flags into the options of reconcile.Open, and has the command's part in the start.
type agentStart struct {
	flags    *AgentFlags
	app      *cli.App
	log      *slog.Logger
	scrubber *scrub.Scrubber

	// The hooks set these.
	page   *page
	store  objectstore.Store
	source *gitsource.Source
}

func (s *agentStart) options(trusted []netip.Prefix) (reconcile.Options, error) {
	f := s.flags
	engine, err := s.app.Engine()
	if err != nil {
		return reconcile.Options{}, err
	}
	config := reconcile.Config{
		Validator: engine, PollInterval: f.interval, TrustedNetworks: trusted, RunExisting: f.Existing, NodeName: f.node,
		Timing: core.DefaultTiming().Scaled(f.TimeScale), RecoveryTiming: recovery.DefaultTiming().Scaled(f.TimeScale), RecoverFlags: f.recoverFlags(),
		Clock: s.app.Clock, Scrubber: s.scrubber,
	}
	if f.Signers.Allowed != "" {
		config.Signers = f.Signers.Loader().Load
	}
	if f.commits.Verify {
		config.CommitSigners = f.commits.Loader(f.Signers).Load
	}
	if f.Checkout != nil {
		config.OtherCommits = f.Checkout.Revision
	}
	return reconcile.Options{Repository: f.Git.URL, Branch: f.Git.Branch, State: f.State.URL, Identities: f.State.Identities, Cache: f.Git.Cache,
		BackupRoot: f.BackupRoot, Log: s.log, Setup: s.settings(), Config: config}, nil
}

func (s *agentStart) settings() setup.Settings {
	f := s.flags
	settings := setup.Settings{Git: f.Git, Clone: f.Clone, Backend: f.State.Backend(), Shards: f.shards, Served: f.served, SingleAgent: f.single,
		Spool: f.Spool, BackupDestinations: f.backups, Hooks: setup.Hooks{BeforeSource: s.pinBranch, AfterSource: s.check}}
	settings.Git.AllowRewind = f.AllowRewind
	settings.FollowsHEAD = f.Checkout != nil
	if f.Once {
		return settings
	}
	f.web.config.Requests = &objectstore.Requests{}
	settings.Backend.Requests = f.web.config.Requests
	settings.RetryAfter = time.Duration(float64(startRetry) / max(f.TimeScale, 1))
	settings.Hooks.BeforeWaiting = s.serve
	settings.Hooks.Waiting = func(err error) { s.page.waiting(err) }
	return settings
}

// serve comes before every wait, so that health checks are answered meanwhile.
func (s *agentStart) serve(ctx context.Context) error {
	s.flags.web.config.CommitURL = s.flags.commitURL()
	served, err := s.flags.web.serve(ctx, s.app.Clock, s.log, s.scrubber)
	if err == nil {
		s.page = served
	}
	return err
}

func (s *agentStart) pinBranch(ctx context.Context, store objectstore.Store, git *gitsource.Config) error {
	return watched.PinBranch(ctx, git, slices.Contains(s.app.Configured, "repo"), store, s.log)
}

// check refuses a mistake in the node proxies or the signers, and keeps what the status page reads.
func (s *agentStart) check(ctx context.Context, store objectstore.Store, source *gitsource.Source) error {
	s.store = store
	s.source = source
	if err := access.CheckProxyClusters(ctx, store, source, s.flags.Git.Paths); err != nil {
		return err
	}
	if _, err := s.flags.Signers.Load(); err != nil {
		return err
	}
	_, err := s.flags.commits.Load()
	return err
}
