package statuscmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/localhead"
	"ichor.maesh.dev/cmd/ichor/internal/operate/submit"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
)

// statusSource reads the status of some clusters repeatedly. It opens the store and the checkout, and
// decrypts each bundle, only once.
type statusSource struct {
	flags *StatusFlags
	// clusters is empty for all.
	clusters []string
	scrubber *scrub.Scrubber
	open     CheckoutOpener
	// checkout is nil if there is none. The status does not need one.
	checkout *access.Checkout
	head     localhead.Options
	// store and queue are nil until the store could be opened.
	store   objectstore.Store
	queue   *submit.Queue
	sealers map[string]*statefile.Sealer
}

func (f *StatusFlags) source(clusters []string) *statusSource {
	s := &statusSource{flags: f, clusters: clusters, scrubber: scrub.New(), sealers: map[string]*statefile.Sealer{}}
	s.open = OpenOnce(f.Fleet, access.Scope{Paths: f.Paths, Clusters: clusters})
	if f.Fleet != "" {
		s.checkout, _ = s.open() // An observation reports the error.
	}
	if f.Head != nil {
		s.head = f.Head(f.Fleet, s.checkout)
	}
	return s
}

// Read reads the status of the named clusters, or of all, once.
func (f *StatusFlags) Read(ctx context.Context, clusters []string, now func() time.Time) (*status.Status, error) {
	source := f.source(clusters)
	defer source.close()
	return source.read(ctx, now)
}

func (s *statusSource) close() {
	if s.store != nil {
		_ = s.store.Close() // Nothing was written.
	}
}

func (s *statusSource) read(ctx context.Context, now func() time.Time) (*status.Status, error) {
	f := s.flags
	if s.store == nil {
		store, err := f.State.Open(ctx, s.scrubber)
		if err != nil {
			return nil, err
		}
		s.store = store
		s.queue = &submit.Queue{Store: store, Checkout: s.checkout}
	}
	reader := status.StatusReader{Store: s.store, Sealer: s.keptSealers(), Now: now, MaxAge: f.maxAge, History: f.history, Grace: f.grace}
	reader.ProtectedBranch = f.ProtectedBranch
	head := localhead.Read(s.head)
	reader.Checkout = head.Status
	if f.observer != nil {
		reader.Observe = f.observer(s.store, &f.State, s.open, s.scrubber)
	}
	status, err := s.readClusters(ctx, reader, head)
	if err != nil {
		return nil, err
	}
	if err := submit.AddQueued(ctx, status, s.queue, now()); err != nil {
		return nil, failure.New(s.scrubber.Error(err), "")
	}
	return status, nil
}

func (s *statusSource) readClusters(ctx context.Context, reader status.StatusReader, head *localhead.Head) (*status.Status, error) {
	if len(s.clusters) > 0 {
		status, err := reader.Read(ctx, s.clusters)
		if errors.Is(err, objectstore.ErrNotFound) {
			if unknown := checkClusterNames(ctx, s.store, s.clusters); unknown != nil {
				return nil, unknown
			}
		}
		if err != nil {
			return nil, failure.New(s.scrubber.Error(err), "")
		}
		return status, nil
	}
	current, err := reader.ReadFleet(ctx)
	if err != nil {
		return nil, failure.New(s.scrubber.Error(err), "")
	}
	if len(current.Clusters) == 0 {
		return nil, failure.Refuse(errors.New("the state contains no cluster"), s.emptyStateHint())
	}
	current.Clusters = status.WithDeclared(current.Clusters, head.Clusters())
	return current, nil
}

// keptSealers returns the sealers for one read. It keeps no error, because the user may repair its cause during a wait.
func (s *statusSource) keptSealers() sealerMaker {
	newSealer := s.flags.sealers(s.clusters)
	return func(name string) (sealer *statefile.Sealer, err error) {
		if s.sealers[name] == nil {
			s.sealers[name], err = newSealer(name)
		}
		return s.sealers[name], err
	}
}

// emptyStateHint advises a run only if the checkout has a cluster to apply.
func (s *statusSource) emptyStateHint() string {
	checkout, err := s.open()
	if err == nil && len(localhead.Read(localhead.Options{Checkout: checkout}).Clusters()) == 0 {
		return "the checkout has none either; create one with 'ichor init' or 'ichor import', and commit it"
	}
	return "run 'ichor apply' or start 'ichor agent' with this --state; " +
		"for a running cluster, pass the --state that manages it, or if that is lost, run 'ichor cluster adopt CLUSTER --follow'"
}

// checkClusterNames returns an error for the first name that the state is known to lack.
func checkClusterNames(ctx context.Context, store objectstore.Store, names []string) error {
	known, err := statefile.Clusters(ctx, store)
	n := slices.IndexFunc(names, func(name string) bool { return !slices.Contains(known, name) })
	if err != nil || n < 0 {
		return nil //nolint:nilerr // A failed listing does not prove that a name is missing.
	}
	return failure.New(unknownClusterError{names[n], known}, "check the name and --state; a new cluster appears after 'ichor apply', or once an agent has read it")
}

// unknownClusterError is a [objectstore.ErrNotFound] that lists the clusters of the state.
type unknownClusterError struct {
	name  string
	known []string
}

func (e unknownClusterError) Error() string {
	return fmt.Sprintf("the state contains no cluster %q; it has %s", e.name, cmp.Or(plural.List(e.known, 10), "none"))
}

func (unknownClusterError) Unwrap() error { return objectstore.ErrNotFound }
