package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"time"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/watched"
	"ichor.maesh.dev/cmd/ichor/internal/operate/preflight"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/helper/sleep"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/statefile"
)

// startRetry is the time between the attempts at a step of the agent's start.
const startRetry = 5 * time.Second

// startup opens what an agent works with. Each step can be repeated after it has failed.
type startup struct {
	flags    *agentFlags
	app      *app
	log      *slog.Logger
	scrubber *scrub.Scrubber

	page   *page
	store  statefile.Store
	source *gitsource.Source
	config reconcile.Config
}

// run returns false and no error if the agent was stopped meanwhile.
func (s *startup) run(ctx context.Context) (started bool, err error) {
	// A second agent must learn that the state is in use, rather than that the port is.
	if err := s.openStore(ctx); err != nil && !s.retries(err) {
		return false, err
	}
	if err := s.serve(ctx); err != nil {
		return false, err
	}
	for _, step := range []func(context.Context) error{s.openStore, s.probeStore, s.pinBranch, s.openSource, s.checkProxy, s.configure} {
		err := s.persist(ctx, step)
		if ctx.Err() != nil && !s.flags.once {
			return false, nil
		}
		if err != nil {
			return false, err
		}
	}
	return true, nil
}

// retries reports whether the agent waits for a failure to pass. A mistake in its settings ends it
// instead, and so does any failure of a single run.
func (s *startup) retries(err error) bool {
	passing := []error{statefile.ErrUnavailable, statefile.ErrUnacknowledged, statefile.ErrConflict, context.DeadlineExceeded}
	mayPass := backup.DiskFull(err) || slices.ContainsFunc(passing, func(kind error) bool { return errors.Is(err, kind) })
	return mayPass && !s.flags.once
}

// persist repeats a step until it succeeds, fails permanently, or ctx ends. It logs only the first failure.
func (s *startup) persist(ctx context.Context, step func(context.Context) error) error {
	for first := true; ; first = false {
		err := step(ctx)
		if !s.retries(err) || ctx.Err() != nil {
			return err
		}
		s.page.waiting("waiting to start: " + err.Error())
		if first {
			s.log.Error("waiting to start; reconciliation has not started", "problem", err)
		}
		if err := sleep.For(ctx, s.app.clock, time.Duration(float64(startRetry)/max(s.flags.timeScale, 1))); err != nil {
			return err
		}
	}
}

func (s *startup) close() {
	if s.source != nil {
		_ = s.source.Close()
	}
	if s.page.stop != nil {
		s.page.stop()
	}
	if s.store != nil {
		_ = s.store.Close()
	}
}

// serve comes before every wait, so that health checks are answered meanwhile.
func (s *startup) serve(ctx context.Context) error {
	if s.flags.once {
		return nil
	}
	s.flags.web.config.CommitURL = s.flags.commitURL()
	served, err := s.flags.web.serve(ctx, s.app.clock, s.log, s.scrubber)
	if err == nil {
		s.page = served
	}
	return err
}

func (s *startup) openStore(ctx context.Context) (err error) {
	if s.store == nil {
		s.store, err = s.flags.state.open(ctx, s.scrubber, true)
	}
	return err
}

// probeStore refuses a store without conditional writes, or emulates them for a single agent.
func (s *startup) probeStore(ctx context.Context) error {
	result, err := statefile.Probe(ctx, s.store)
	switch {
	case err == nil:
		if skew := result.LocalTime.Sub(result.StoreTime); !result.StoreTime.IsZero() && skew.Abs() > 5*time.Minute {
			s.log.Warn("the local clock and the state backend's clock differ by more than 5 minutes", "difference", skew.Round(time.Second))
		}
		return nil
	case errors.Is(err, statefile.ErrNoConditions) && s.flags.single:
		s.store = statefile.EmulateConditions(s.store)
		s.log.Warn("the state backend does not support conditional writes; no other agent may use this state (--single-agent)")
		return nil
	case errors.Is(err, statefile.ErrNoConditions):
		return cannot(s.scrubber.Error(err), preflight.NoConditionsFix)
	}
	return cannot(s.scrubber.Error(fmt.Errorf("cannot use the state backend: %w", err)), "")
}

func (s *startup) pinBranch(ctx context.Context) error {
	if s.flags.checkout != nil {
		return nil
	}
	return watched.PinBranch(ctx, &s.flags.git, slices.Contains(s.app.configured, "repo"), s.store, s.log)
}

func (s *startup) openSource(context.Context) (err error) {
	config := s.flags.git
	config.Cache = cmp.Or(s.flags.clone, filepath.Join(config.Cache, "git"))
	s.source, err = gitsource.Open(config, s.app.clock)
	if err != nil {
		return cannot(s.scrubber.Error(err), "")
	}
	return nil
}

func (s *startup) checkProxy(ctx context.Context) error {
	return access.CheckProxyClusters(ctx, s.store, s.source, s.flags.git.Paths)
}

func (s *startup) configure(ctx context.Context) (err error) {
	s.config, err = s.flags.config(ctx, s.app, s.store, s.log, s.scrubber)
	return err
}
