package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/localhead"
	"ichor.maesh.dev/cmd/ichor/internal/operate/submit"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/statefile"
)

// statusSource reads the status repeatedly. It opens the store, and decrypts each bundle, only once.
type statusSource struct {
	flags    *statusFlags
	scrubber *scrub.Scrubber
	// store and queue are nil until the store could be opened.
	store   statefile.Store
	queue   *submit.Queue
	sealers map[string]*statefile.Sealer
}

func (f *statusFlags) source() *statusSource {
	return &statusSource{flags: f, scrubber: scrub.New(), sealers: map[string]*statefile.Sealer{}}
}

// read reads the status of the named clusters, or of all, once.
func (f *statusFlags) read(ctx context.Context, clusters []string, now func() time.Time) (*reconcile.Status, error) {
	source := f.source()
	defer source.close()
	return source.read(ctx, clusters, now)
}

func (s *statusSource) close() {
	if s.store != nil {
		_ = s.store.Close() // Nothing was written.
	}
}

func (s *statusSource) read(ctx context.Context, clusters []string, now func() time.Time) (*reconcile.Status, error) {
	f := s.flags
	if s.store == nil {
		store, err := f.state.open(ctx, s.scrubber, false)
		if err != nil {
			return nil, err
		}
		s.store = store
		s.queue = &submit.Queue{Store: store, Dir: f.fleet, Paths: f.paths}
	}
	reader := reconcile.StatusReader{Store: s.store, Sealer: s.sealer, Now: now, MaxAge: f.maxAge, History: f.history, Grace: f.grace}
	reader.ProtectedBranch = f.protectedBranch
	head := localhead.Read(f.head)
	reader.Checkout = head.Status
	if f.observer != nil {
		reader.Observe = f.observer(s.store, &f.state, f.fleet, s.scrubber)
	}
	status, err := s.readClusters(ctx, reader, clusters, head)
	if err != nil {
		return nil, err
	}
	submit.MarkReported(ctx, status, s.store)
	if err := submit.AddQueued(ctx, status, s.queue, now()); err != nil {
		return nil, cannot(s.scrubber.Error(err), "")
	}
	return status, nil
}

func (s *statusSource) readClusters(ctx context.Context, reader reconcile.StatusReader, named []string, head *localhead.Head) (*reconcile.Status, error) {
	if len(named) > 0 {
		status, err := reader.Read(ctx, named)
		if errors.Is(err, statefile.ErrNotFound) {
			if unknown := checkClusterNames(ctx, s.store, named); unknown != nil {
				return nil, unknown
			}
		}
		if err != nil {
			return nil, cannot(s.scrubber.Error(err), "")
		}
		return status, nil
	}
	status, err := reader.ReadFleet(ctx)
	if err != nil {
		return nil, cannot(s.scrubber.Error(err), "")
	}
	if len(status.Clusters) == 0 {
		return nil, answerNo(errors.New("the state contains no cluster"), s.flags.emptyStateHint())
	}
	status.Clusters = reconcile.WithDeclared(status.Clusters, head.Clusters())
	return status, nil
}

// sealer keeps no error, because the user may repair its cause during a wait.
func (s *statusSource) sealer(name string) (*statefile.Sealer, error) {
	if known := s.sealers[name]; known != nil {
		return known, nil
	}
	sealer, err := s.flags.sealer(name)
	s.sealers[name] = sealer
	return sealer, err
}

// emptyStateHint advises a run only if the checkout has a cluster to apply.
func (f *statusFlags) emptyStateHint() string {
	if checkout, err := gitsource.OpenCheckout(f.fleet); err == nil && !declaresClusters(checkout, f.paths) {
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
