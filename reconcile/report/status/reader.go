package status

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"ichor.maesh.dev/internal/helper/parallel"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/statefile/readout"
)

// StatusReader reads cluster status from a state backend. It writes nothing and needs no agent.
type StatusReader struct {
	Store objectstore.Store
	// Sealer returns the verifier of a cluster's state. Its error is why integrity is not checked.
	Sealer func(cluster string) (*statefile.Sealer, error)
	// Now is the reader's clock; nil means time.Now.
	Now func() time.Time
	// MaxAge is passed to [ClusterStatus.Expire].
	MaxAge time.Duration
	// Shards lets several calls of Read share their reads of each shard. It may be nil.
	Shards *ShardCache
	// History also reads ClusterStatus.History, at the cost of one request per cluster.
	History bool
	// Observe, if set, updates the state of a cluster from its machines if no agent or run is doing so.
	// It and Checkout are called for several clusters at once.
	Observe func(ctx context.Context, stored *clusterstate.State) (*clusterstate.State, *clusterstate.Details, error)
	// Grace is for a reader that follows another process. For this long, it relies on an agent that
	// may be restarting, and on a finished run if the machines cannot be observed.
	Grace time.Duration
	// ProtectedBranch is the value of ClusterStatus.ProtectedBranch.
	ProtectedBranch bool
	// Checkout, if set, returns ClusterStatus.Checkout.
	Checkout func(*ClusterStatus) *CheckoutStatus
}

// Clusters returns the sorted names of the clusters that have a state, and of those that an agent cannot give one.
func (r StatusReader) Clusters(ctx context.Context) ([]string, error) {
	names, err := statefile.Clusters(ctx, r.Store)
	if err != nil {
		return nil, err
	}
	r = r.withDefaults()
	blocked, err := r.Shards.blocked(ctx, r.Store, r.Now)
	if err != nil {
		return nil, err
	}
	names = append(names, blocked...)
	slices.Sort(names)
	return slices.Compact(names), nil
}

// ReadFleet reads the status of all [StatusReader.Clusters].
func (r StatusReader) ReadFleet(ctx context.Context) (*Status, error) {
	r = r.withDefaults()
	names, err := r.Clusters(ctx)
	if err != nil {
		return nil, err
	}
	return r.Read(ctx, names)
}

// WithDeclared adds the clusters of a checkout that have no status, unless the checkout is that of another fleet.
func WithDeclared(clusters []ClusterStatus, ids map[string]string) []ClusterStatus {
	if !slices.ContainsFunc(clusters, func(c ClusterStatus) bool { return c.ID != "" && ids[c.Name] == c.ID }) {
		return clusters
	}
	for name := range ids {
		if !slices.ContainsFunc(clusters, func(c ClusterStatus) bool { return c.Name == name }) {
			missing := WithoutRecord(name, notStarted())
			missing.Freshness = &Freshness{}
			clusters = append(clusters, missing)
		}
	}
	slices.SortFunc(clusters, func(a, b ClusterStatus) int { return cmp.Compare(a.Name, b.Name) })
	return clusters
}

func (r StatusReader) withDefaults() StatusReader {
	if r.Shards == nil {
		r.Shards = &ShardCache{}
	}
	if r.Now == nil {
		r.Now = time.Now
	}
	return r
}

// ParallelReads is how many clusters a command reads at once. Each observation takes about 10 MiB.
const ParallelReads = 4

// Read reads the status of the named clusters.
func (r StatusReader) Read(ctx context.Context, clusters []string) (*Status, error) {
	r = r.withDefaults()
	var sealing sync.Mutex // A sealer may ask for a passphrase.
	sealerOf := func(name string) (*statefile.Sealer, error) {
		sealing.Lock()
		defer sealing.Unlock()
		return r.Sealer(name)
	}
	read, err := parallel.Map(ctx, ParallelReads, clusters, func(ctx context.Context, name string) (ClusterStatus, error) {
		sealer, unchecked := sealerOf(name)
		one, err := r.cluster(ctx, name, sealer, unchecked)
		if err != nil {
			return ClusterStatus{}, fmt.Errorf("%s: %w", name, err)
		}
		return one, nil
	})
	if err != nil {
		return nil, err
	}
	return &Status{Clusters: read}, nil
}

// cluster reads one cluster. unchecked is why it has no sealer.
func (r StatusReader) cluster(ctx context.Context, name string, sealer *statefile.Sealer, unchecked error) (ClusterStatus, error) {
	seal := "checked"
	if unchecked != nil {
		seal = "not checked: " + unchecked.Error()
	}
	handle, err := statefile.OpenCluster(r.Store, statefile.Options{Name: name, Sealer: sealer})
	if err != nil {
		return ClusterStatus{}, err
	}
	state, err := handle.Peek(ctx)
	if errors.Is(err, objectstore.ErrNotFound) {
		return r.blockedCluster(ctx, name, err)
	}
	if err != nil {
		return ClusterStatus{}, err
	}
	heartbeat := r.Shards.heartbeat(ctx, r.Store, name, r.Now)
	freshness := FreshnessOf(state, heartbeat, r.Now())
	freshness.Shared = strings.HasPrefix(r.Store.Location(), "s3://")
	if r.shouldObserve(freshness) && readout.Of(state.Ready).Reason != "NoCluster" {
		if observed, details, err := r.Observe(ctx, state); err != nil {
			freshness.NotObserved = err.Error()
		} else {
			if stored := heartbeat.Details; stored != nil {
				details.Snapshots, details.Reasons = stored.Snapshots, stored.Reasons
				details.Revision = stored.Revision
			}
			observed.Ready.Reword(core.ReasonCheckingWorkloads, diag.New("the workload check of the last change has not finished, and nothing is running it"))
			state, heartbeat.Details, freshness.Observed = observed, details, true
			freshness.AgentDown = !freshness.Agentless && freshness.tooOld(r.MaxAge)
		}
	}
	one := StatusOf(state, &heartbeat.Lease)
	one.Seal, one.Freshness = seal, freshness
	one.ProtectedBranch = r.ProtectedBranch
	if r.History {
		journal, err := handle.LoadJournal(ctx)
		if err != nil {
			return ClusterStatus{}, err
		}
		one.History, one.Reverts = journal.Entries, journal.Reverts
	}
	AddHeartbeat(&one, heartbeat)
	if r.shouldObserve(freshness) {
		one.markOverdueBackups(r.Now())
		one.Assess()
	}
	if r.Checkout != nil {
		one.Checkout = r.Checkout(&one)
		one.Verdict = one.verdict()
	}
	if freshness.Agentless {
		return one.Expire(cmp.Or(r.MaxAge, r.Grace)), nil
	}
	one = one.Expire(r.MaxAge)
	if heartbeat.Blocked != nil && freshness.Running {
		one.addBlock(heartbeat.Blocked)
	}
	return one, nil
}

// blockedCluster returns why a cluster has no state, or else the error notFound.
func (r StatusReader) blockedCluster(ctx context.Context, name string, notFound error) (ClusterStatus, error) {
	h := r.Shards.heartbeat(ctx, r.Store, name, r.Now)
	if h.Blocked == nil {
		return ClusterStatus{}, notFound
	}
	c := WithoutRecord(name, notStarted())
	h.Current = true // The heartbeat confirms the reason.
	h.Problem = ""
	c.Freshness = FreshnessOf(&clusterstate.State{}, h, r.Now())
	c.Lease = LeaseStatus{Holder: h.Lease.Holder, Token: h.Lease.Token}
	AddHeartbeat(&c, h)
	c.addBlock(h.Blocked)
	return c, nil
}

// shouldObserve reports whether the reader must stand in for an agent.
func (r StatusReader) shouldObserve(f *Freshness) bool {
	if r.Observe == nil || f.Running {
		return false
	}
	if f.Agentless || f.Once {
		return true
	}
	return r.Grace == 0 || f.tooOld(r.Grace)
}

// WriteJSON writes any part of a status as `ichor status -o json` does.
func WriteJSON(w io.Writer, part any) error {
	encoder := json.NewEncoder(w)
	encoder.SetIndent("", "  ")
	return encoder.Encode(part)
}
