package operator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/localhead"
	"ichor.maesh.dev/internal/ui"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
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
	shards  reconcile.ShardCache
	reads   *semaphore.Weighted

	mu        sync.Mutex
	clusters  map[string]*cached[*reconcile.ClusterStatus]
	histories map[string]*cached[[]statefile.HistoryEntry]
	// submitted holds the operations that this process delivered, by cluster.
	submitted map[string][]reconcile.OperationStatus
}

func newSource(config Config) *source {
	return &source{
		config: config, sealers: &sealers{config: config}, reads: semaphore.NewWeighted(parallelReads),
		clusters: map[string]*cached[*reconcile.ClusterStatus]{}, submitted: map[string][]reconcile.OperationStatus{},
		histories: map[string]*cached[[]statefile.HistoryEntry]{},
	}
}

func (s *source) read(ctx context.Context, cluster string) (data ui.Data) {
	ctx, cancel := context.WithTimeout(ctx, pageWait)
	defer cancel()
	names := []string{cluster}
	if cluster == "" {
		var err error
		names, _, err = s.names.get(ctx, s.config.Clock, listTTL, func(ctx context.Context) ([]string, error) {
			return statefile.Clusters(ctx, s.config.Store)
		})
		if err != nil {
			data.Problems = append(data.Problems, "cannot read the state: "+err.Error())
		}
	}
	statuses, errs := make([]*reconcile.ClusterStatus, len(names)), make([]error, len(names))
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
		if errs[n] != nil && len(data.Problems) < 3 { // A backend that is down fails for all of them.
			data.Problems = append(data.Problems, "cannot read the state: "+errs[n].Error())
		}
	}
	return data
}

// cluster returns nil if the cluster has no state. After an error, it returns the last status that
// it read, which expires as it ages.
func (s *source) cluster(ctx context.Context, name string, ttl time.Duration) (*reconcile.ClusterStatus, error) {
	if !ui.ValidName(name) {
		return nil, nil
	}
	s.mu.Lock()
	entry := s.clusters[name]
	if entry == nil {
		entry = &cached[*reconcile.ClusterStatus]{}
		s.clusters[name] = entry
	}
	now := s.config.Clock.Now().UTC().Format(time.RFC3339)
	s.submitted[name] = slices.DeleteFunc(s.submitted[name], func(op reconcile.OperationStatus) bool { return op.ExpiresAt < now })
	submitted := slices.Clone(s.submitted[name])
	s.mu.Unlock()

	last, age, err := entry.get(ctx, s.config.Clock, ttl, func(ctx context.Context) (*reconcile.ClusterStatus, error) {
		return s.load(ctx, name)
	})
	switch {
	case last == nil && err != nil:
		return &reconcile.ClusterStatus{Name: name, Reason: "StateUnavailable", Message: err.Error()}, err
	case last == nil:
		return nil, nil
	}
	status, freshness := *last, *last.Freshness
	freshness.AgeSeconds += int64(age / time.Second)
	if err != nil {
		freshness.Problem = "the state cannot be read"
	}
	if freshness.Observed && age > maxObservationAge {
		freshness.Observed, freshness.NotObserved = false, "they have not answered yet"
	}
	status.Freshness = &freshness
	status = withSubmitted(status.Expire(0), submitted)
	return &status, err
}

func (s *source) load(ctx context.Context, name string) (*reconcile.ClusterStatus, error) {
	if err := s.reads.Acquire(ctx, 1); err != nil {
		return nil, errSlow
	}
	defer s.reads.Release(1)
	reader := reconcile.StatusReader{Store: s.config.Store, Now: s.config.Clock.Now, Shards: &s.shards, Sealer: func(name string) (*statefile.Sealer, error) {
		return s.sealers.get(ctx, name)
	}}
	reader.ProtectedBranch = s.config.ProtectedBranch
	if s.config.Foreground != nil {
		reader.Observe = s.config.Foreground.Observe
	}
	head, _, _ := s.head.get(ctx, s.config.Clock, statusTTL, func(context.Context) (*localhead.Head, error) {
		return localhead.Read(s.config.Head), nil
	})
	reader.Checkout = head.Compare
	status, err := reader.Read(ctx, []string{name})
	if errors.Is(err, statefile.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("cluster %w", err)
	}
	return &status.Clusters[0], nil
}

// history is read only for its own page, because it costs another request.
func (s *source) history(ctx context.Context, name string) ([]statefile.HistoryEntry, error) {
	ctx, cancel := context.WithTimeout(ctx, pageWait)
	defer cancel()
	s.mu.Lock()
	entry := s.histories[name]
	if entry == nil {
		entry = &cached[[]statefile.HistoryEntry]{}
		s.histories[name] = entry
	}
	s.mu.Unlock()
	entries, _, err := entry.get(ctx, s.config.Clock, statusTTL, func(ctx context.Context) ([]statefile.HistoryEntry, error) {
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

// remember shows an operation until the agent has recorded it, or it expires.
func (s *source) remember(cluster string, op reconcile.OperationStatus) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.submitted[cluster] = append(s.submitted[cluster], op)
}

// explain replaces the message of an operation that the state does not have yet.
func (s *source) explain(cluster, digest, message string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for n, op := range s.submitted[cluster] {
		if op.Digest == digest {
			s.submitted[cluster][n].Message = message
		}
	}
}

// withSubmitted adds the operations that the status does not have yet.
func withSubmitted(c reconcile.ClusterStatus, submitted []reconcile.OperationStatus) reconcile.ClusterStatus {
	c.Operations, c.Backups = slices.Clone(c.Operations), slices.Clone(c.Backups)
	for _, op := range submitted {
		if slices.ContainsFunc(c.Operations, func(known reconcile.OperationStatus) bool { return known.Digest == op.Digest }) {
			continue
		}
		c.Operations = append(c.Operations, op)
		for n, b := range c.Backups {
			if op.Kind == string(schema.OperationEtcdBackup) && op.Target == b.Name && b.PendingRequest == nil {
				c.Backups[n].PendingRequest = &reconcile.BackupRequestStatus{Operation: op.Name, Digest: op.Digest, Phase: op.Phase, RequestedAt: op.FirstSeen}
			}
		}
	}
	return c
}
