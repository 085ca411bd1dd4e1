package statefile

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"sync"
	"sync/atomic"

	"k8s.io/utils/clock"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
)

// Errors that stop work on a [Cluster].
var (
	// ErrOtherWriter means that another agent took over the state. The caller must stop and discard
	// what it has cached.
	ErrOtherWriter = errors.New("another agent has taken over this state")
	// ErrNotWriter means that this process has not become the writer through TakeOver or Create.
	ErrNotWriter = errors.New("this process is not the writer of this state")
)

// maxRaces bounds how often a lost race is run again. Only a take-over, an acceptance and one's own late write are ever raced against.
const maxRaces = 8

var clusterName = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)

// Options configures a [Cluster].
type Options struct {
	// Name is the cluster name.
	Name string
	// Sealer authenticates records. If it is nil, the state can be displayed but not written.
	Sealer *Sealer
	// WriterID is the random ID of this process; see [NewNonce].
	WriterID string
	// CacheDir stores the highest generation seen. If it is empty, that is kept only in memory.
	CacheDir string
	// Clock provides the time for Latest and audit events. It defaults to the system clock.
	Clock clock.PassiveClock
}

// Cluster is the handle on one cluster's state. It is safe for concurrent use; its calls run one at
// a time.
type Cluster struct {
	store objectstore.Store
	opts  Options
	key   string

	// turn holds an element while a call is under way: who waits for its turn waits no longer than its context.
	turn  chan struct{}
	water *highWater
	// What was last read or written. A nil record: there was none, or nothing was read yet.
	etag    string
	record  *Record
	state   *clusterstate.State
	content []byte // the state as it would be written if nothing changed
	// writer is what this process is in the state as long as it is the writer, else the zero Writer.
	writer clusterstate.Writer
	// lost says that another writer was found.
	lost error
	// flushed is the last event that is known to be an object.
	flushed uint64
	// stop is what was found after a write that succeeded; the next call returns it.
	stop error
	// shown is what Known, Checked and IsWriter say while a call is under way.
	shown atomic.Pointer[shown]
	// everKnown is set once this handle has read or written a valid state, so its bundle is the right one.
	everKnown bool
}

type shown struct {
	// decode returns the stored content, which it decodes at most once. Callers must not change it.
	decode     func() (*clusterstate.State, error)
	generation uint64
}

func (s *shown) copyState() (*clusterstate.State, error) {
	state, err := s.decode()
	if err != nil {
		return nil, err
	}
	return state.Clone(), nil
}

// OpenCluster returns a handle to a cluster's state without reading from the store.
func OpenCluster(store objectstore.Store, opts Options) (*Cluster, error) {
	if !clusterName.MatchString(opts.Name) || opts.Name == objectstore.LeasesFolder {
		return nil, fmt.Errorf("invalid cluster name %.80q for a state: it must be an RFC 1123 label other than %q", opts.Name, objectstore.LeasesFolder)
	}
	if opts.Clock == nil {
		opts.Clock = clock.RealClock{}
	}
	water, err := openHighWater(opts.CacheDir, objectstore.LocationHash(store), opts.Name)
	if err != nil {
		return nil, err
	}
	return &Cluster{store: store, opts: opts, key: stateKey(opts.Name), water: water, turn: make(chan struct{}, 1)}, nil
}

// enter waits until no other call is under way. Whoever came in leaves; an error says that nothing was done, since ctx ended before.
func (c *Cluster) enter(ctx context.Context) (leave func(), err error) {
	leave = func() { <-c.turn }
	select {
	case c.turn <- struct{}{}:
		return leave, nil
	default:
	}
	select {
	case c.turn <- struct{}{}:
		return leave, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("waiting for another call on the state of %s: %w", c.opts.Name, ctx.Err())
	}
}

func stateKey(cluster string) string { return cluster + "/state.json" }

// Load reads the state (cheaply when it has not changed) and returns a copy. Errors: [ErrNotFound],
// [*StateForgedError], [*StateRolledBackError], [ErrNewerSchema], [ErrUnavailable],
// [ErrPermission].
func (c *Cluster) Load(ctx context.Context) (*clusterstate.State, error) {
	leave, err := c.enter(ctx)
	if err != nil {
		return nil, err
	}
	defer leave()
	if err := c.read(ctx); err != nil {
		return nil, err
	}
	return c.copyState()
}

// Peek is [Cluster.Load] for a caller that reads once and never writes. The handle keeps no copy.
func (c *Cluster) Peek(ctx context.Context) (*clusterstate.State, error) {
	object, err := c.store.Get(ctx, c.key, "")
	if err != nil {
		return nil, fmt.Errorf("the state of %s: %w", c.opts.Name, err)
	}
	_, state, err := decodeState(c.opts.Sealer, c.key, object.Data)
	if err != nil {
		return nil, c.blameBundle(err, object.Data)
	}
	return state, nil
}

// Known returns a copy of the state that this handle last read or wrote, and its generation. It
// returns nil if there is none or it failed verification. It never blocks.
func (c *Cluster) Known() (*clusterstate.State, uint64) {
	shown := c.shown.Load()
	if shown == nil {
		return nil, 0
	}
	state, err := shown.copyState()
	if err != nil {
		return nil, 0
	}
	return state, shown.generation
}

// IsWriter reports whether this process was the writer at the last read or write.
func (c *Cluster) IsWriter() bool {
	leave, _ := c.enter(context.Background())
	defer leave()
	return c.writer.ID != ""
}

// Traces returns any evidence that the cluster existed before: the first few objects under its
// prefix (state, audit log, inbox) and a generation in the local cache.
func (c *Cluster) Traces(ctx context.Context) ([]string, error) {
	leave, err := c.enter(ctx)
	if err != nil {
		return nil, err
	}
	defer leave()
	var traces []string
	if c.water.generation > 0 {
		traces = append(traces, fmt.Sprintf("the local cache records a state of generation %d", c.water.generation))
	}
	const enough = 10
	err = c.store.List(ctx, c.opts.Name+"/", "", func(info objectstore.ObjectInfo) error {
		traces = append(traces, "the state store contains "+info.Key)
		if len(traces) >= enough {
			return objectstore.ErrEnough
		}
		return nil
	})
	if err != nil && !errors.Is(err, objectstore.ErrEnough) {
		return nil, fmt.Errorf("checking for earlier objects of %s: %w", c.opts.Name, err)
	}
	return traces, nil
}

// read brings what is known up to the store's state. Nothing is known after an error.
func (c *Cluster) read(ctx context.Context) error {
	if err := c.water.retry(); err != nil {
		return err
	}
	object, err := c.store.Get(ctx, c.key, c.etag)
	switch {
	case errors.Is(err, objectstore.ErrUnchanged) && c.record != nil:
		return c.stop
	case errors.Is(err, objectstore.ErrNotFound):
		c.forget()
		return fmt.Errorf("the state of %s: %w", c.opts.Name, err)
	case err != nil:
		return fmt.Errorf("the state of %s: %w", c.opts.Name, err)
	}
	record, state, err := decodeState(c.opts.Sealer, c.key, object.Data)
	if err == nil {
		err = c.water.check(record)
	}
	if err != nil {
		c.forget()
		return c.blameBundle(err, object.Data)
	}
	c.stop = nil
	if err := c.adopt(record, state, object.ETag); err != nil {
		return err
	}
	return c.water.raise(record)
}

// forget drops what is known, after which nothing is written before a read.
func (c *Cluster) forget() {
	c.etag, c.record, c.state, c.content = "", nil, nil, nil
	c.shown.Store(nil)
}

// know takes a record as what is known.
func (c *Cluster) know(record *Record, state *clusterstate.State, content []byte, etag string) {
	c.etag, c.record, c.state, c.content = etag, record, state, content
	c.everKnown = true
	decode := sync.OnceValues(func() (*clusterstate.State, error) {
		var stored clusterstate.State
		return &stored, json.Unmarshal(content, &stored)
	})
	c.shown.Store(&shown{decode: decode, generation: record.Generation})
}

// adopt takes a record that was read as what is known, and finds out whether this process is the writer still.
func (c *Cluster) adopt(record *Record, state *clusterstate.State, etag string) error {
	content, err := json.Marshal(state)
	if err != nil {
		return fmt.Errorf("encoding the state of %s: %w", c.opts.Name, err)
	}
	c.know(record, state, content, etag)
	// Which of another's events are objects isn't known; creating one again does no harm.
	c.flushed = state.Audit.Sequence - min(state.Audit.Sequence, uint64(len(state.Audit.Pending)))
	if c.writer.ID != "" && (state.Writer.ID != c.writer.ID || state.Writer.Epoch != c.writer.Epoch) {
		c.lost = fmt.Errorf("the state of %s: %w (%.64q, epoch %d); this process had epoch %d",
			c.opts.Name, ErrOtherWriter, state.Writer.ID, state.Writer.Epoch, c.writer.Epoch)
		c.writer = clusterstate.Writer{}
	}
	return nil
}

// copyState returns a copy of the known state.
func (c *Cluster) copyState() (*clusterstate.State, error) {
	shown := c.shown.Load()
	if shown == nil {
		return nil, fmt.Errorf("copying the state of %s: it has not been read", c.opts.Name)
	}
	state, err := shown.copyState()
	if err != nil {
		return nil, fmt.Errorf("copying the state of %s: %w", c.opts.Name, err)
	}
	return state, nil
}
