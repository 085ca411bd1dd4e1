package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"time"

	"k8s.io/utils/clock"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/keeper"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/helper/sleep"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
)

// NoConditionsFix is the remedy for a state in a store without conditional writes.
const NoConditionsFix = "use a bucket with conditional writes (on Ceph, one without versioning), or --single-agent if no other " +
	"agent will ever use this state"

// Open opens the resources one after the other. It returns ctx's error if that ends while a step is repeated.
func Open(ctx context.Context, settings Settings, clk clock.WithTickerAndDelayedExecution, log *slog.Logger, scrubber *scrub.Scrubber) (*Resources, error) {
	cache, err := CacheDir(settings.Git.Cache)
	if err != nil {
		return nil, err
	}
	settings.Git.Cache = cache
	HideGitSecrets(scrubber, settings.Git)
	s := &startup{Resources: &Resources{CacheDir: cache, clock: clk}, settings: settings, log: log, scrubber: scrubber}
	if err := s.run(ctx); err != nil {
		_ = s.Close() // The first error says more.
		return nil, err
	}
	return s.Resources, nil
}

// startup fills in the resources. Each step can be repeated after it has failed.
type startup struct {
	*Resources
	settings Settings
	log      *slog.Logger
	scrubber *scrub.Scrubber
}

func (s *startup) run(ctx context.Context) error {
	// A second agent must learn that the state is in use, rather than that its port is.
	if err := s.openStore(ctx); err != nil && !s.retries(err) {
		return err
	}
	if hook := s.settings.Hooks.BeforeWaiting; hook != nil {
		if err := hook(ctx); err != nil {
			return err
		}
	}
	steps := []func(context.Context) error{s.openStore, s.probeStore, s.chooseBranch, s.openSource, s.checkSource, s.openLeases, s.openBackups}
	for _, step := range steps {
		if err := s.persist(ctx, step); err != nil {
			return err
		}
	}
	return nil
}

// retries reports whether the agent waits for a failure to pass. A mistake in its settings ends it instead.
func (s *startup) retries(err error) bool {
	passing := []error{objectstore.ErrUnavailable, objectstore.ErrUnacknowledged, objectstore.ErrConflict, context.DeadlineExceeded}
	mayPass := backup.DiskFull(err) || slices.ContainsFunc(passing, func(kind error) bool { return errors.Is(err, kind) })
	return mayPass && s.settings.RetryAfter > 0
}

// persist repeats a step until it succeeds, fails permanently, or ctx ends. It logs only the first failure.
func (s *startup) persist(ctx context.Context, step func(context.Context) error) error {
	for first := true; ; first = false {
		err := step(ctx)
		if !s.retries(err) || ctx.Err() != nil {
			return err
		}
		if hook := s.settings.Hooks.Waiting; hook != nil {
			hook(err)
		}
		if first {
			s.log.Error("waiting to start; reconciliation has not started", "problem", err)
		}
		if err := sleep.For(ctx, s.clock, s.settings.RetryAfter); err != nil {
			return err
		}
	}
}

func (s *startup) openStore(ctx context.Context) (err error) {
	if s.Store == nil {
		s.Store, err = s.settings.Backend.Open(ctx, s.scrubber, ForAgent)
	}
	return err
}

// probeStore refuses a store without conditional writes, or emulates them for a single agent.
func (s *startup) probeStore(ctx context.Context) error {
	result, err := objectstore.Probe(ctx, s.Store)
	switch {
	case err == nil:
		if skew := result.LocalTime.Sub(result.StoreTime); !result.StoreTime.IsZero() && skew.Abs() > 5*time.Minute {
			s.log.Warn("the local clock and the state backend's clock differ by more than 5 minutes", "difference", skew.Round(time.Second))
		}
		return nil
	case errors.Is(err, objectstore.ErrNoConditions) && s.settings.SingleAgent:
		s.Store = objectstore.EmulateConditions(s.Store)
		s.log.Warn("the state backend does not support conditional writes; no other agent may use this state (--single-agent)")
		return nil
	case errors.Is(err, objectstore.ErrNoConditions):
		return failure.New(s.scrubber.Error(err), NoConditionsFix)
	}
	return failure.New(s.scrubber.Error(fmt.Errorf("cannot use the state backend: %w", err)), "")
}

func (s *startup) chooseBranch(ctx context.Context) error {
	if s.settings.FollowsHEAD {
		return nil
	}
	if hook := s.settings.Hooks.BeforeSource; hook != nil {
		return hook(ctx, s.Store, &s.settings.Git)
	}
	return PinBranch(&s.settings.Git, s.log, func(checkout *gitsource.Checkout) (string, error) { return currentBranch(ctx, checkout) })
}

func (s *startup) openSource(context.Context) (err error) {
	config := s.settings.Git
	config.Cache = cmp.Or(s.settings.Clone, filepath.Join(s.CacheDir, "git"))
	s.Source, err = gitsource.Open(config, s.clock)
	if err != nil {
		return failure.New(s.scrubber.Error(err), "")
	}
	return nil
}

func (s *startup) checkSource(ctx context.Context) error {
	if hook := s.settings.Hooks.AfterSource; hook != nil {
		return hook(ctx, s.Store, s.Source)
	}
	return nil
}

func (s *startup) openLeases(ctx context.Context) error {
	shards, served := max(s.settings.Shards, 1), s.settings.Served
	if err := statefile.AgreeShards(ctx, s.Store, shards); err != nil {
		return failure.New(s.scrubber.Error(err), "")
	}
	s.writer = objectstore.NewNonce()
	s.states = objectstore.InTurn(s.Store, objectstore.AtOnce)
	s.Leases = nil
	for shard := range shards {
		lease, err := statefile.NewLease(s.Store, statefile.LeaseOptions{Shard: shard, Holder: s.writer, Clock: s.clock,
			ObserveOnly: len(served) > 0 && !slices.Contains(served, shard)})
		if err != nil {
			return failure.New(s.scrubber.Error(err), "")
		}
		s.Leases = append(s.Leases, lease)
	}
	return nil
}

func (s *startup) openBackups(context.Context) error {
	backend := s.settings.Backend
	own, err := keeper.ParseOwn(s.settings.BackupDestinations)
	if err != nil {
		return failure.New(fmt.Errorf("--backup-destination: %w", err), "")
	}
	if err := checkOverlap(backend.URL, own); err != nil {
		return err
	}
	s.Places = &keeper.Places{Identities: backend.IdentityLoader(), Scrubber: s.scrubber, StateLocation: s.Store.Location(),
		Requests: backend.Requests, Root: s.settings.BackupRoot, Own: own}
	if backend.Credentials != "" {
		s.Places.Keys, err = backend.Keys(s.scrubber)
		if err != nil {
			return err
		}
	}
	s.Spool, err = backup.OpenSpool(cmp.Or(s.settings.Spool, filepath.Join(s.CacheDir, "spool")))
	if err != nil {
		return failure.New(err, "set --spool to a private directory on disk")
	}
	return nil
}

// checkOverlap refuses a destination of backups that contains the state.
func checkOverlap(stateURL string, destinations []objectstore.StoreURL) error {
	state, _ := objectstore.ParseStoreURL(stateURL) // The store is open, so its URL is valid.
	for _, d := range destinations {
		if state.Bucket != "" && d.Bucket == state.Bucket && keeper.Within(d.Prefix, state.Prefix) {
			return failure.New(fmt.Errorf("--backup-destination s3://%s/%s overlaps the state, so snapshot writers could modify the state",
				d.Bucket, d.Prefix), "use another bucket or prefix")
		}
	}
	return nil
}
