package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/localhead"
	"ichor.maesh.dev/cmd/ichor/internal/operate/submit"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/web/ui"
)

const (
	// S3 requests cost money, so a status is reused for statusTTL and the list of clusters for
	// listTTL. The page of a large fleet adds ttlPerCluster for each cluster, up to listTTL.
	statusTTL     = 2 * time.Second
	listTTL       = 30 * time.Second
	ttlPerCluster = 100 * time.Millisecond
	// pageWait is how long a page waits for a read before it shows what is cached.
	pageWait      = 5 * time.Second
	readTimeout   = 30 * time.Second
	parallelReads = 16
	// maxObservationAge is how long an observation of this process counts as live.
	maxObservationAge = time.Minute
)

// source reads cluster statuses from the state when a page asks for them.
type source struct {
	config  Config
	sealers *sealers
	names   cached[[]string]
	head    cached[*localhead.Head]
	shards  status.ShardCache
	queue   *queue
	reads   *semaphore.Weighted

	mu        sync.Mutex
	clusters  map[string]*cached[reading]
	histories map[string]*cached[[]clusterstate.HistoryEntry]
}

// reading is the result of one read of a cluster.
type reading struct {
	// status is nil if the cluster has no state.
	status *status.ClusterStatus
	// queueErr is why the status may lack operations that no agent has seen.
	queueErr error
}

func newSource(config Config) *source {
	return &source{
		config: config, sealers: &sealers{config: config}, reads: semaphore.NewWeighted(parallelReads),
		clusters: map[string]*cached[reading]{}, queue: newQueue(config),
		histories: map[string]*cached[[]clusterstate.HistoryEntry]{},
	}
}

func (s *source) read(ctx context.Context, cluster string) (data ui.Data) {
	ctx, cancel := context.WithTimeout(ctx, pageWait)
	defer cancel()
	names := []string{cluster}
	if cluster == "" {
		var err error
		names, _, err = s.names.get(ctx, s.config.Clock, listTTL, func(ctx context.Context) ([]string, error) {
			return status.StatusReader{Store: s.config.Store, Now: s.config.Clock.Now, Shards: &s.shards}.Clusters(ctx)
		})
		if err != nil {
			data.Problems = append(data.Problems, "cannot read the state: "+err.Error())
		}
	}
	statuses, errs := make([]*status.ClusterStatus, len(names)), make([]error, len(names))
	ttl := min(statusTTL+time.Duration(len(names)-1)*ttlPerCluster, listTTL)
	var group sync.WaitGroup
	for n, name := range names {
		group.Go(func() { statuses[n], errs[n] = s.cluster(ctx, name, ttl) })
	}
	group.Wait()
	for n, status := range statuses {
		if status != nil {
			data.Clusters = append(data.Clusters, *status)
		}
		// A backend that is down fails for all of them.
		if errs[n] != nil && len(data.Problems) < 3 && !slices.Contains(data.Problems, errs[n].Error()) {
			data.Problems = append(data.Problems, errs[n].Error())
		}
	}
	if cluster == "" && len(data.Problems) == 0 {
		data.Clusters = status.WithDeclared(data.Clusters, s.localHead(ctx).Clusters())
	}
	return data
}

// localHead returns nil if there is no checkout.
func (s *source) localHead(ctx context.Context) *localhead.Head {
	head, _, _ := s.head.get(ctx, s.config.Clock, statusTTL, func(context.Context) (*localhead.Head, error) {
		return localhead.Read(s.config.Head), nil
	})
	return head
}

// cluster returns nil if the cluster has no state. After an error, it returns the last status that
// it read, which expires as it ages.
func (s *source) cluster(ctx context.Context, name string, ttl time.Duration) (*status.ClusterStatus, error) {
	if !ui.ValidName(name) {
		return nil, nil
	}
	read, age, err := s.entry(name).get(ctx, s.config.Clock, ttl, func(ctx context.Context) (reading, error) { return s.load(ctx, name) })
	last := read.status
	switch {
	case last == nil && err != nil:
		return new(status.Unreadable(name, err)), fmt.Errorf("cannot read the state: %w", err)
	case last == nil:
		return nil, nil
	}
	status, freshness := *last, *last.Freshness
	freshness.AgeSeconds += int64(age / time.Second)
	if err != nil {
		freshness.Problem = "the state cannot be read"
		err = fmt.Errorf("cannot read the state: %w", err)
	} else if read.queueErr != nil {
		err = fmt.Errorf("operations that no agent has seen may be missing: %w", read.queueErr)
	}
	if freshness.Observed && age > maxObservationAge {
		freshness.Observed, freshness.NotObserved = false, "they have not answered yet"
	}
	status.Freshness = &freshness
	status = s.queue.annotate(status.Expire(0))
	return &status, err
}

func (s *source) entry(cluster string) *cached[reading] {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.clusters[cluster] == nil {
		s.clusters[cluster] = &cached[reading]{}
	}
	return s.clusters[cluster]
}

// shown returns the status that the pages have shown lately. It has only the name if there is none.
func (s *source) shown(ctx context.Context, cluster string) *status.ClusterStatus {
	ctx, cancel := context.WithTimeout(ctx, pageWait)
	defer cancel()
	current, _ := s.cluster(ctx, cluster, listTTL) // The pages report a failed read.
	return cmp.Or(current, &status.ClusterStatus{Name: cluster})
}

// expire makes the next page of a cluster show what was just submitted.
func (s *source) expire(cluster string) {
	s.queue.server.expire()
	s.head.expire()
	s.entry(cluster).expire()
}

// load reads a cluster as 'ichor status' does.
func (s *source) load(ctx context.Context, name string) (reading, error) {
	if err := s.reads.Acquire(ctx, 1); err != nil {
		return reading{}, errSlow
	}
	defer s.reads.Release(1)
	reader := status.StatusReader{Store: s.config.Store, Now: s.config.Clock.Now, Shards: &s.shards, Sealer: func(name string) (*statefile.Sealer, error) {
		return s.sealers.get(ctx, name)
	}}
	reader.ProtectedBranch = s.config.ProtectedBranch
	if s.config.Foreground != nil {
		reader.Observe = s.config.Foreground.Observe
	}
	reader.Checkout = s.localHead(ctx).Status
	status, err := reader.Read(ctx, []string{name})
	if errors.Is(err, objectstore.ErrNotFound) {
		return reading{}, nil
	}
	if err != nil {
		return reading{}, fmt.Errorf("cluster %w", err)
	}
	queueErr := submit.AddQueued(ctx, status, &s.queue.Queue, s.config.Clock.Now())
	return reading{&status.Clusters[0], queueErr}, nil
}

// history is read only for its own page, because it costs another request.
func (s *source) history(ctx context.Context, name string) ([]clusterstate.HistoryEntry, error) {
	ctx, cancel := context.WithTimeout(ctx, pageWait)
	defer cancel()
	s.mu.Lock()
	entry := s.histories[name]
	if entry == nil {
		entry = &cached[[]clusterstate.HistoryEntry]{}
		s.histories[name] = entry
	}
	s.mu.Unlock()
	entries, _, err := entry.get(ctx, s.config.Clock, statusTTL, func(ctx context.Context) ([]clusterstate.HistoryEntry, error) {
		sealer, _ := s.sealers.get(ctx, name) // The cluster's page reports that integrity is not checked.
		handle, err := statefile.OpenCluster(s.config.Store, statefile.Options{Name: name, Sealer: sealer})
		if err != nil {
			return nil, err
		}
		journal, err := handle.LoadJournal(ctx)
		return journal.Changes(), err
	})
	return entries, err
}
