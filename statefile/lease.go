package statefile

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"k8s.io/utils/clock"

	"ichor.maesh.dev/internal/helper/sleep"
	"ichor.maesh.dev/statefile/objectstore"
)

// Lease timing. A lease is held for LeaseTTL from the start of its last successful renewal.
const (
	LeaseTTL   = 15 * time.Second
	LeaseRenew = 5 * time.Second
)

// leaseCall bounds one call for a lease, so that a store that hangs leaves time for another try within the TTL.
const leaseCall = 4 * time.Second

// leaseRetry is how soon a renewal that failed is tried again while the lease is still held.
const leaseRetry = time.Second

// MaxShards is the maximum number of shards.
const MaxShards = 1024

// LeaseOptions configures a [Lease].
type LeaseOptions struct {
	Shard int
	// Holder is the random ID of this process.
	Holder string
	// Clocks measures the age of the lease. It defaults to [SystemClocks].
	Clocks Clocks
	// Clock provides the timers for Run. It defaults to the system clock.
	Clock clock.WithTicker
	// ObserveOnly follows the lease without ever taking it, for a shard that other agents serve.
	ObserveOnly bool
}

// Lease is one agent's view of a shard's lease. It is safe for concurrent use.
//
// Leases distribute work among agents and speed up failover. They provide no fencing: two agents
// may briefly both consider themselves the holder, and the writer in each state is authoritative.
type Lease struct {
	store objectstore.Store
	opts  LeaseOptions
	key   string

	ticking  sync.Mutex // one Tick, or Release, at a time
	progress *publisher // a pointer keeps Lease comparable

	mu sync.Mutex
	// What was last read or written.
	record *leaseRecord
	etag   string
	// mine says that the record is this process's own; renewed is when the last renewal that succeeded was started.
	mine    bool
	renewed Instant
	// firstSeen is when a record of another was first seen as it is.
	firstSeen Instant
	problem   error
}

// LeaseStatus is the last known status of a lease.
type LeaseStatus struct {
	Held bool
	// Holder and Token come from the record last read or written. Holder is empty after a release.
	Holder string
	// Token increases whenever the holder changes.
	Token uint64
	// Problem is why the last try failed, or empty.
	Problem string
	// Err is the error that Problem describes.
	Err error `json:"-"`
	// ObserveOnly is copied from the options.
	ObserveOnly bool `json:"-"`
}

// leaseRecord is the content of leases/<shard>.json. It isn't sealed: a lease belongs to no cluster.
type leaseRecord struct {
	SchemaVersion int    `json:"schemaVersion"`
	Shard         int    `json:"shard"`
	Holder        string `json:"holder"`
	Token         uint64 `json:"token"`
	Generation    uint64 `json:"generation"`
	Nonce         string `json:"nonce"`
	// RenewedAt is the holder's wall clock, for the age of a status. No takeover depends on it.
	RenewedAt time.Time `json:"renewedAt"`
}

// NewLease returns a Lease without reading from the store.
func NewLease(store objectstore.Store, opts LeaseOptions) (*Lease, error) {
	if opts.Shard < 0 || opts.Shard >= MaxShards || opts.Holder == "" {
		return nil, fmt.Errorf("a lease needs a shard from 0 to %d and a holder; got shard %d", MaxShards-1, opts.Shard)
	}
	if opts.Clocks == nil {
		opts.Clocks = SystemClocks()
	}
	if opts.Clock == nil {
		opts.Clock = clock.RealClock{}
	}
	return &Lease{store: store, opts: opts, key: leaseKey(opts.Shard), progress: &publisher{}}, nil
}

func leaseKey(shard int) string { return fmt.Sprintf("%s/%d.json", objectstore.LeasesFolder, shard) }

// Age returns the time since the last successful renewal started, as [Instant.Since] measures it.
// ok is false if the lease is not held or has expired.
func (l *Lease) Age() (age time.Duration, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.age()
}

func (l *Lease) age() (time.Duration, bool) {
	if !l.mine {
		return 0, false
	}
	age := l.opts.Clocks.Now().Since(l.renewed)
	return age, age < LeaseTTL
}

// Status returns the last known status of the lease.
func (l *Lease) Status() LeaseStatus {
	l.mu.Lock()
	defer l.mu.Unlock()
	status := LeaseStatus{ObserveOnly: l.opts.ObserveOnly}
	if l.problem != nil {
		status.Problem, status.Err = l.problem.Error(), l.problem
	}
	_, status.Held = l.age()
	if l.record != nil {
		status.Holder, status.Token = l.record.Holder, l.record.Token
	}
	return status
}

// Tick renews the lease, or acquires it if it is free or its record has not changed for a full TTL
// on the local clock. It returns the delay until the next Tick. An error also appears in the
// status; a held lease remains valid until it expires.
func (l *Lease) Tick(ctx context.Context) (time.Duration, error) {
	l.ticking.Lock()
	defer l.ticking.Unlock()
	ctx, cancel := context.WithTimeout(ctx, leaseCall)
	defer cancel()
	start := l.opts.Clocks.Now()
	err := l.tick(ctx, start)
	if err == nil {
		err = l.publish(ctx)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.problem = err
	next := LeaseRenew
	if _, held := l.age(); held && err != nil {
		next = leaseRetry // a store that was away for a moment must not cost the lease
	}
	if !l.mine && !l.opts.ObserveOnly && l.record != nil && l.record.Holder != "" {
		next = min(next, LeaseTTL-waited(l.opts.Clocks.Now(), l.firstSeen))
	}
	spent := l.opts.Clocks.Now().Monotonic - start.Monotonic
	return max(next-spent, 100*time.Millisecond), err
}

// waited is how long a challenger has waited. The clock that says least counts: a wall clock that is set must not take a lease.
func waited(now, since Instant) time.Duration {
	return max(min(now.Monotonic-since.Monotonic, now.Boot-since.Boot), 0)
}

func (l *Lease) tick(ctx context.Context, start Instant) error {
	if l.mine {
		return l.renew(ctx, start)
	}
	changed, err := l.look(ctx)
	if err != nil || l.opts.ObserveOnly {
		return err
	}
	switch {
	case l.record == nil:
		return l.take(ctx, start, 1, objectstore.IfAbsent())
	case l.record.Holder == "":
		return l.take(ctx, start, l.record.Token+1, objectstore.IfMatch(l.etag))
	case !changed && waited(start, l.firstSeen) >= LeaseTTL:
		return l.take(ctx, start, l.record.Token+1, objectstore.IfMatch(l.etag))
	}
	return nil
}

// look reads the record and says whether it is another one than was seen before.
func (l *Lease) look(ctx context.Context) (changed bool, err error) {
	object, err := l.store.Get(ctx, l.key, l.etag)
	switch {
	case errors.Is(err, objectstore.ErrUnchanged):
		return false, nil
	case errors.Is(err, objectstore.ErrNotFound):
		l.set(nil, "", false)
		return true, nil
	case err != nil:
		return false, fmt.Errorf("reading the lease of shard %d: %w", l.opts.Shard, err)
	}
	record, err := decodeLease(l.key, object.Data)
	if err != nil {
		return false, err
	}
	l.set(record, object.ETag, false)
	return true, nil
}

// set takes a record as what was last seen.
func (l *Lease) set(record *leaseRecord, etag string, mine bool) {
	now := l.opts.Clocks.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.record, l.etag, l.mine, l.firstSeen = record, etag, mine, now
}

func (l *Lease) renew(ctx context.Context, start Instant) error {
	err := l.write(ctx, start, l.opts.Holder, l.record.Token, objectstore.IfMatch(l.etag))
	if errors.Is(err, errLostRace) && l.mine {
		// What stands there is an earlier renewal of this process that came late.
		err = l.write(ctx, start, l.opts.Holder, l.record.Token, objectstore.IfMatch(l.etag))
	}
	if errors.Is(err, errLostRace) {
		return fmt.Errorf("the lease of shard %d was lost: %w", l.opts.Shard, objectstore.ErrConflict)
	}
	return err
}

func (l *Lease) take(ctx context.Context, start Instant, token uint64, cond objectstore.If) error {
	*l.progress = publisher{report: l.progress.report, inherit: l.progress.inherit, previous: l.record}
	err := l.write(ctx, start, l.opts.Holder, token, cond)
	if errors.Is(err, errLostRace) {
		return nil // another was first, which is as good
	}
	return err
}

// write writes a record and finds out what became of it. On errLostRace the record that stands there instead was taken over.
func (l *Lease) write(ctx context.Context, start Instant, holder string, token uint64, cond objectstore.If) error {
	record := &leaseRecord{
		SchemaVersion: leaseVersion, Shard: l.opts.Shard, Holder: holder, Token: token, Generation: 1,
		Nonce: objectstore.NewNonce(), RenewedAt: start.Wall.UTC(),
	}
	if l.record != nil {
		record.Generation = l.record.Generation + 1
	}
	data, err := json.Marshal(record)
	if err != nil {
		return fmt.Errorf("encoding the lease of shard %d: %w", l.opts.Shard, err)
	}
	etag, err := l.store.Put(ctx, l.key, append(data, '\n'), cond)
	if err == nil {
		l.wrote(record, etag, start)
		return nil
	}
	if !errors.Is(err, objectstore.ErrConflict) && !errors.Is(err, objectstore.ErrUnacknowledged) {
		return fmt.Errorf("writing the lease of shard %d: %w", l.opts.Shard, err)
	}
	cause := err
	object, err := l.store.Get(ctx, l.key, "")
	if errors.Is(err, objectstore.ErrNotFound) {
		l.set(nil, "", false)
		return errLostRace
	}
	if err != nil {
		return fmt.Errorf("writing the lease of shard %d: %w (reading it back: %w)", l.opts.Shard, cause, err)
	}
	there, err := decodeLease(l.key, object.Data)
	switch {
	case err != nil:
		l.set(nil, "", false)
		return err
	case there.Nonce == record.Nonce:
		l.wrote(record, object.ETag, start)
		return nil
	case l.record != nil && there.Nonce == l.record.Nonce:
		return fmt.Errorf("writing the lease of shard %d: %w", l.opts.Shard, cause) // not there, and may come yet
	}
	// One's own earlier renewal may stand there: then the lease is held since the one before, which is older.
	l.set(there, object.ETag, l.mine && there.Holder == l.opts.Holder && there.Token == token)
	return errLostRace
}

func (l *Lease) wrote(record *leaseRecord, etag string, start Instant) {
	l.set(record, etag, record.Holder != "")
	l.mu.Lock()
	defer l.mu.Unlock()
	l.renewed = start
}

// Release gives up the lease so that another agent can acquire it immediately. It must not be
// called while a node request is in flight. It does nothing if the lease is not held.
func (l *Lease) Release(ctx context.Context) error {
	l.ticking.Lock()
	defer l.ticking.Unlock()
	if !l.mine {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, leaseCall)
	defer cancel()
	unpublished := l.publish(ctx)
	err := l.write(ctx, l.opts.Clocks.Now(), "", l.record.Token, objectstore.IfMatch(l.etag))
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mine = false
	if err != nil && !errors.Is(err, errLostRace) {
		return fmt.Errorf("cannot release the lease, which expires in %s: %w", LeaseTTL, err)
	}
	return unpublished
}

// Run calls Tick until ctx is done, then returns nil without releasing the lease. If changed is not
// nil, it is called after each Tick that changes Held or Token.
func (l *Lease) Run(ctx context.Context, changed func(LeaseStatus)) error {
	var before LeaseStatus
	for {
		next, _ := l.Tick(ctx) // the status says what went wrong
		after := l.Status()
		if changed != nil && (after.Held != before.Held || after.Token != before.Token) {
			changed(after)
		}
		before = after
		if sleep.For(ctx, l.opts.Clock, next) != nil {
			return nil
		}
	}
}

// readLease returns a lease's record, and when it was written by the store's clock.
func readLease(ctx context.Context, store objectstore.Store, shard int) (*leaseRecord, time.Time, error) {
	object, err := store.Get(ctx, leaseKey(shard), "")
	if err != nil {
		return nil, time.Time{}, fmt.Errorf("reading the lease of shard %d: %w", shard, err)
	}
	record, err := decodeLease(object.Key, object.Data)
	return record, object.Modified, err
}

func (r *leaseRecord) status() *LeaseStatus {
	return &LeaseStatus{Held: r.Holder != "", Holder: r.Holder, Token: r.Token}
}

func decodeLease(key string, data []byte) (*leaseRecord, error) {
	var record leaseRecord
	if err := decodeVersioned(key, data, leaseVersion, &record); err != nil {
		return nil, err
	}
	if key != leaseKey(record.Shard) || record.Nonce == "" {
		return nil, fmt.Errorf("%s is not a valid lease for its shard; stop all agents and remove it", key)
	}
	return &record, nil
}

// decodeVersioned decodes an object that isn't sealed and has a schemaVersion of its own.
func decodeVersioned(key string, data []byte, supported int, into any) error {
	var version struct {
		SchemaVersion int `json:"schemaVersion"`
	}
	if err := json.Unmarshal(data, &version); err != nil {
		return fmt.Errorf("cannot read %s (%w); stop all agents and remove it", key, err)
	}
	if version.SchemaVersion > supported {
		return fmt.Errorf("%s has schemaVersion %d: %w; this ichor supports %d", key, version.SchemaVersion, ErrNewerSchema, supported)
	}
	if err := decodeStrict(data, into); err != nil {
		return fmt.Errorf("cannot read %s (%w); stop all agents and remove it", key, err)
	}
	return nil
}

// shardsRecord is the content of leases/shards.json, which is made once.
type shardsRecord struct {
	SchemaVersion int `json:"schemaVersion"`
	Shards        int `json:"shards"`
}

const shardsKey = objectstore.LeasesFolder + "/shards.json"

// AgreeShards creates leases/shards.json with the shard count, or checks that the stored count
// matches. Agents with different counts could claim the same cluster.
func AgreeShards(ctx context.Context, store objectstore.Store, shards int) error {
	if shards < 1 || shards > MaxShards {
		return fmt.Errorf("--shards must be between 1 and %d, not %d", MaxShards, shards)
	}
	there, err := ReadShards(ctx, store)
	if errors.Is(err, objectstore.ErrNotFound) {
		data, err := json.Marshal(shardsRecord{SchemaVersion: shardsVersion, Shards: shards})
		if err != nil {
			return fmt.Errorf("encoding the number of shards: %w", err)
		}
		_, err = store.Put(ctx, shardsKey, append(data, '\n'), objectstore.IfAbsent())
		if err == nil {
			return nil
		}
		if !errors.Is(err, objectstore.ErrConflict) && !errors.Is(err, objectstore.ErrUnacknowledged) {
			return fmt.Errorf("recording the number of shards: %w", err)
		}
		writeErr := err
		there, err = ReadShards(ctx, store)
		if errors.Is(err, objectstore.ErrNotFound) {
			return fmt.Errorf("recording the number of shards: %w", writeErr)
		}
		if err != nil {
			return err
		}
	} else if err != nil {
		return err
	}
	if there != shards {
		noun := "shards"
		if there == 1 {
			noun = "shard"
		}
		return fmt.Errorf("this state has %d %s, but --shards is %d; start with --shards %d, or stop all agents and "+
			"remove %s to change the number",
			there, noun, shards, there, shardsKey)
	}
	return nil
}

func ReadShards(ctx context.Context, store objectstore.Store) (int, error) {
	object, err := store.Get(ctx, shardsKey, "")
	if err != nil {
		return 0, fmt.Errorf("reading the number of shards: %w", err)
	}
	var record shardsRecord
	if err := decodeVersioned(shardsKey, object.Data, shardsVersion, &record); err != nil {
		return 0, err
	}
	if record.Shards < 1 || record.Shards > MaxShards {
		return 0, fmt.Errorf("%s specifies %d shards, but the valid range is 1 to %d; stop all agents and remove it", shardsKey, record.Shards, MaxShards)
	}
	return record.Shards, nil
}

// ShardOf returns a cluster's shard: the first 8 bytes of SHA-256(name) as a big-endian integer,
// modulo shards.
func ShardOf(cluster string, shards int) int {
	sum := sha256.Sum256([]byte(cluster))
	return int(binary.BigEndian.Uint64(sum[:8]) % uint64(max(shards, 1)))
}
