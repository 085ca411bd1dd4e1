package web

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
)

const (
	// storedAge is for how long what was read from the store is shown, or that it couldn't be read, and listedAge for how long its list of clusters.
	storedAge = 5 * time.Second
	listedAge = time.Minute
	// storedLimit bounds how long a page waits for the store; a store that is down must not take the page down.
	storedLimit = 3 * time.Second
	// readLimit bounds one reading, which goes on when no page waits for it any more, and readAtOnce how many clusters are read side by side.
	readLimit  = time.Minute
	readAtOnce = 8
)

// stored is what the store holds of the clusters that this agent doesn't work for: another does, or this one can't. However
// many look, the store is read at most once in storedAge. A reading that takes longer than a page waits is shown by the next page: else
// a slow store, or one of many clusters, would never be shown at all.
type stored struct {
	store objectstore.Store
	clock clock.PassiveClock
	limit time.Duration // storedLimit
	// failed is told of a panic over what was read: anybody may have written that, and it must not end the agent.
	failed func(value any)

	mu sync.Mutex
	// listed is when the clusters were listed, or last could not be: then unlisted is set, and they are listed again with the next reading.
	listed    time.Time
	unlisted  bool
	names     []string
	known     map[string]storedStatus
	histories map[string]storedHistory
	// reading is closed when the reading that is under way ends; nil: none is.
	reading chan struct{}
	// began is when that reading began, in real time.
	began time.Time
}

type storedStatus struct {
	read   time.Time
	status *status.ClusterStatus // nil: it could not be read
	err    error
}

// at returns the status with the time in the cache added to its age.
func (s storedStatus) at(now time.Time) *status.ClusterStatus {
	status, freshness := *s.status, *s.status.Freshness
	if freshness.ConfirmedAt != "" {
		freshness.AgeSeconds += int64(now.Sub(s.read) / time.Second)
	}
	status.Freshness = &freshness
	status = status.Expire(0)
	return &status
}

func newStored(store objectstore.Store, clock clock.PassiveClock, failed func(value any)) *stored {
	return &stored{store: store, clock: clock, limit: storedLimit, failed: failed, known: map[string]storedStatus{}, histories: map[string]storedHistory{}}
}

var errNoSealer = errors.New("this agent does not manage the cluster")

// get gives the status of each cluster of others and of every one that the store holds beside those that the agent works for, as far as they
// can be read.
func (s *stored) get(ctx context.Context, others []string, working map[string]bool) map[string]*status.ClusterStatus {
	if reading, began := s.begin(others, working); reading != nil {
		// Pages take turns, so their waits for one reading must not add up.
		timer := time.NewTimer(s.limit - time.Since(began))
		defer timer.Stop()
		select {
		case <-reading:
		case <-timer.C:
		case <-ctx.Done():
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	found := map[string]*status.ClusterStatus{}
	for name, one := range s.known {
		switch {
		case working[name]:
		case one.status != nil:
			found[name] = one.at(s.clock.Now())
		case one.err != nil && !slices.Contains(others, name): // The agent has its own status of those.
			found[name] = new(status.Unreadable(name, one.err))
		}
	}
	return found
}

// begin has read what is old, and gives the reading that is under way; nil where nothing is old.
func (s *stored) begin(others []string, working map[string]bool) (<-chan struct{}, time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	age := listedAge
	if s.unlisted {
		age = storedAge
	}
	list := !s.fresh(s.listed, age)
	if s.reading == nil && (list || len(s.old(others)) > 0 || len(s.old(without(s.names, working))) > 0) {
		reading := make(chan struct{})
		s.reading, s.began = reading, time.Now()
		go func() {
			defer close(reading)
			s.read(others, working, list)
			s.mu.Lock()
			defer s.mu.Unlock()
			s.reading = nil
		}()
	}
	return s.reading, s.began
}

// read reads the named clusters, and then those that only the store knows.
func (s *stored) read(others []string, working map[string]bool, list bool) {
	ctx, cancel := context.WithTimeout(context.Background(), readLimit)
	defer cancel()
	s.readAll(ctx, others)
	if list {
		names, err := status.StatusReader{Store: s.store, Now: s.clock.Now}.Clusters(ctx)
		s.mu.Lock()
		if err == nil {
			s.names = names
		}
		s.listed, s.unlisted = s.clock.Now(), err != nil
		s.mu.Unlock()
	}
	s.mu.Lock()
	names := without(s.names, working)
	maps.DeleteFunc(s.known, func(name string, _ storedStatus) bool {
		return !slices.Contains(names, name) && !slices.Contains(others, name)
	})
	s.mu.Unlock()
	s.readAll(ctx, names)
}

// readAll reads those of the clusters that are old, side by side.
func (s *stored) readAll(ctx context.Context, names []string) {
	s.mu.Lock()
	old := s.old(names)
	s.mu.Unlock()
	reader := status.StatusReader{Store: s.store, Now: s.clock.Now, Shards: &status.ShardCache{},
		Sealer: func(string) (*statefile.Sealer, error) { return nil, errNoSealer }}
	var group errgroup.Group
	group.SetLimit(readAtOnce)
	for _, name := range old {
		group.Go(func() error {
			status, err := s.readOne(ctx, reader, name)
			if ctx.Err() != nil {
				return nil // what was known of it stays, and it is read first the next time
			}
			s.mu.Lock()
			defer s.mu.Unlock()
			s.known[name] = storedStatus{read: s.clock.Now(), status: status, err: err}
			return nil
		})
	}
	_ = group.Wait() // none fails
}

// readOne reads one cluster. It returns nil and no error if the cluster has no state.
func (s *stored) readOne(ctx context.Context, reader status.StatusReader, name string) (one *status.ClusterStatus, err error) {
	defer func() {
		if value := recover(); value != nil {
			s.failed(value)
			one, err = nil, errors.New("the state is malformed")
		}
	}()
	status, err := reader.Read(ctx, []string{name})
	if errors.Is(err, objectstore.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return &status.Clusters[0], nil
}

// old are those of the clusters that are to be read, the oldest first. The lock is held.
func (s *stored) old(names []string) []string {
	old := xslices.Filter(names, func(name string) bool { return !s.fresh(s.known[name].read, storedAge) })
	slices.SortStableFunc(old, func(a, b string) int { return s.known[a].read.Compare(s.known[b].read) })
	return old
}

type storedHistory struct {
	read    time.Time
	entries []clusterstate.HistoryEntry
	err     error
}

// history reads a cluster's history, and reuses the result for storedAge.
func (s *stored) history(ctx context.Context, name string) ([]clusterstate.HistoryEntry, error) {
	s.mu.Lock()
	h := s.histories[name]
	s.mu.Unlock()
	if s.fresh(h.read, storedAge) {
		return h.entries, h.err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.limit)
	defer cancel()
	handle, err := statefile.OpenCluster(s.store, statefile.Options{Name: name})
	if h = (storedHistory{read: s.clock.Now(), err: err}); err == nil {
		var journal clusterstate.Journal
		journal, h.err = handle.LoadJournal(ctx)
		h.entries = journal.Changes()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.histories[name] = h
	return h.entries, h.err
}

func without(names []string, some map[string]bool) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return some[name] })
}

func (s *stored) fresh(read time.Time, limit time.Duration) bool {
	age := s.clock.Since(read)
	return !read.IsZero() && age >= 0 && age < limit
}
