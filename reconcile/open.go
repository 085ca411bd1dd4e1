package reconcile

import (
	"context"
	"log/slog"
	"time"

	"ichor.maesh.dev/backup/drill"
	"ichor.maesh.dev/backup/keeper"
	"ichor.maesh.dev/backup/revision"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/reconcile/setup"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/validate"
)

// Options say what an agent manages. Repository, State and Identities are required.
type Options struct {
	// Repository is the URL or the directory of the fleet's Git repository.
	Repository string
	// Branch defaults to the server's default branch. For a checkout, it defaults to the branch that was
	// current when Cache was first used for it.
	Branch string
	// State is s3://BUCKET/PREFIX or file:///PATH. The AWS_* variables have the keys of a bucket.
	State string
	// Identities are the age identity or SSH key files that decrypt the secrets. A changed file is read again.
	Identities []string
	// Cache is a directory for the clone and temporary snapshots. It defaults to the user's cache directory.
	Cache string
	// BackupRoot is the directory below which backups may be stored. Without it, they need a bucket.
	BackupRoot string
	// Log defaults to [slog.Default]. Secrets are removed from it.
	Log *slog.Logger

	// Setup and Config have the other settings of 'ichor agent', and may change in any release. The fields
	// above replace theirs, and Open sets those of Config that need the repository, the state or a machine.
	Setup  setup.Settings
	Config Config
}

// takesAtOnce is how many snapshots an agent takes at the same time. Each needs about 20 MiB, and a
// few members that hang must not delay the others.
const takesAtOnce = 8

// Open returns an agent that has not started. Call [Agent.Run] or [Agent.Once], and then [Agent.Close].
// With only the stable options it has no allowed signers, so it refuses signed operations.
func Open(ctx context.Context, options Options) (*Agent, error) {
	settings := options.Setup
	settings.Git.URL = options.Repository
	settings.Git.Branch = options.Branch
	settings.Git.Cache = options.Cache
	settings.Backend.URL = options.State
	settings.Backend.Identities = options.Identities
	settings.BackupRoot = options.BackupRoot

	config := options.Config
	config.Log = options.Log
	config.setDefaults()
	if config.Validator == nil {
		validator, err := validate.NewForOnce()
		if err != nil {
			return nil, err
		}
		config.Validator = validator
	}
	resources, err := setup.Open(ctx, settings, config.Clock, config.Log, config.Scrubber)
	if err != nil {
		return nil, err
	}
	config.useRepository(resources.Source, settings)
	config.useState(resources, settings)
	config.useMachines(resources)
	agent := New(config)
	agent.resources = resources
	return agent, nil
}

func (c *Config) useRepository(source Source, settings setup.Settings) {
	c.Source = source
	if c.OtherCommits != nil {
		c.Source = withCommits(source, c.OtherCommits)
	}
	c.WatchesCheckout = setup.Checkout(settings.Git.URL) != nil
	c.Paths = settings.Git.Paths
	c.AllowRewind = settings.Git.AllowRewind
	c.Identities = settings.Backend.IdentityLoader()
}

func (c *Config) useState(resources *setup.Resources, settings setup.Settings) {
	store := resources.Store
	c.Leases = xslices.Map(resources.Leases, func(lease *statefile.Lease) ShardLease { return lease })
	c.OpenState = func(cluster string, bundle *secretbundle.Bundle) (gate.StateStore, error) {
		return resources.OpenState(cluster, bundle)
	}
	c.Inbox = func(ctx context.Context, cluster string) ([]statefile.InboxFile, bool, error) {
		return statefile.ReadInbox(ctx, store, cluster, operation.OldestRemembered(c.Clock.Now()))
	}
	c.Bell = statefile.NewBell(store).Rings
	if measured, is := store.(interface{ Skew() time.Duration }); is {
		c.Skew = measured.Skew
	}
	c.StateEndpoint = setup.StoreHost(store)
	c.Mark = objectstore.LocationHash(store)
	c.SingleAgent = settings.SingleAgent
	c.Clocks = statefile.SystemClocks()
}

func (c *Config) useMachines(resources *setup.Resources) {
	c.OpenNodes = func(bundle *secretbundle.Bundle) gate.Nodes {
		return gate.NewNodes(talos.NewClient(bundle, talos.ClientOptions{Clock: c.Clock, Scrubber: c.Scrubber}))
	}
	c.OpenKubernetes = OpenKubernetes(c.Clock.Now)
	c.Backups = &Backups{Opener: resources.Places, Spool: resources.Spool, Limits: keeper.NewLimits(takesAtOnce)}
	c.CacheDir = resources.CacheDir
}

// Close releases what Open has opened. Call it after Run or Once has returned.
func (a *Agent) Close() error {
	if a.resources == nil {
		return nil
	}
	return a.resources.Close()
}

// RunIfChild must be the first call of a program that runs an agent. Drills and restores start that
// program again, and RunIfChild then does their work and exits. Otherwise it returns at once.
func RunIfChild() {
	drill.RunIfChild()
	revision.RunIfChild()
}
