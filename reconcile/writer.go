package reconcile

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
)

// stateWriter is this process's claim to write a cluster's state. No other part writes it.
type stateWriter struct {
	*scope
	secrets *secretsBundle

	lease ShardLease
	shard int

	// owned means that this process is the writer. token is the lease under which it took over,
	// lostTo the lease under which it was displaced, and epoch its writer epoch.
	owned  bool
	token  uint64
	lostTo uint64
	epoch  uint64
	// quietSince is when the writer that displaced this process last wrote, and quietAt the state's
	// generation then, or 0 if it has not been read yet.
	quietSince statefile.Instant
	quietAt    uint64
	// ownedAt is when this process became the writer, and readAt when its last state read started.
	ownedAt statefile.Instant
	readAt  time.Time
}

func (sw *stateWriter) owns() bool          { return sw.owned }
func (sw *stateWriter) writerEpoch() uint64 { return sw.epoch }

// readRecently reports whether the cached state is still fresh.
func (sw *stateWriter) readRecently() bool {
	age := sw.clock.Since(sw.readAt)
	return age >= 0 && age < sw.timing.Reread
}

// checkLease returns the token of the agent's lease, or why this process may not write. A new lease
// ends the ownership, which must then be taken again.
func (sw *stateWriter) checkLease(ctx context.Context) (token uint64, err error) {
	_, held := sw.lease.Age()
	token = sw.lease.Status().Token
	if !held {
		sw.owned = false
		return 0, sw.standby()
	}
	if sw.token != token {
		sw.owned = false
	}
	if !sw.owned && sw.lostTo == token && token != 0 {
		return token, sw.ousted(ctx)
	}
	return token, nil
}

// standby returns why this agent does nothing for a cluster whose lease it does not hold.
func (sw *stateWriter) standby() error {
	status := sw.lease.Status()
	switch {
	case status.Problem != "":
		return trouble("StateUnavailable", "cannot manage %s: cannot acquire the lease of shard %d: %w", sw.name, sw.shard, status.Err)
	case status.ObserveOnly:
		return trouble("Standby", "this agent does not serve shard %d (--shard)", sw.shard)
	case status.Holder == "":
		return trouble("Standby", "checking the lease of shard %d", sw.shard)
	}
	return trouble("Standby", "the lease of shard %d is held by agent %s; this agent is on standby", sw.shard, status.Holder)
}

// acquire makes this process the writer under a lease. If provisional is set, it creates no state, and gives that as the reason.
func (sw *stateWriter) acquire(ctx context.Context, token uint64, provisional string) error {
	if err := sw.claim(ctx, provisional); err != nil {
		return err
	}
	known, _ := sw.secrets.writableState().Known()
	sw.owned = true
	sw.token = token
	sw.lostTo = 0
	sw.quietAt = 0
	sw.ownedAt = sw.clocks.Now()
	sw.epoch = known.Writer.Epoch
	return nil
}

// readOwn reads the state, and checks that this process is still its writer.
func (sw *stateWriter) readOwn(ctx context.Context, cached bool) (*clusterstate.State, error) {
	state, err := sw.read(ctx, cached)
	if err != nil {
		return nil, err
	}
	if state.Writer.Epoch != sw.epoch {
		return nil, sw.fenced(fmt.Errorf("the state of %s: %w (%.64q, writer epoch %d); this process had epoch %d", sw.name, statefile.ErrOtherWriter,
			state.Writer.ID, state.Writer.Epoch, sw.epoch))
	}
	return state, nil
}

// read gives the state, as it is in the store or as it is remembered.
func (sw *stateWriter) read(ctx context.Context, remembered bool) (*clusterstate.State, error) {
	if remembered {
		if state, _ := sw.secrets.writableState().Known(); state != nil {
			return state, nil
		}
	}
	sw.readAt = sw.clock.Now()
	state, err := sw.secrets.writableState().Load(ctx)
	if errors.Is(err, objectstore.ErrNotFound) {
		// The next pass makes it anew, as one that was lost.
		sw.owned = false
		return nil, trouble("StateUnavailable", "the state of %s disappeared from the state backend; recreating it and adopting the machines as they are",
			sw.name)
	}
	if err != nil {
		return nil, sw.fenced(err)
	}
	return state, nil
}

// ousted is why this process stays out of a cluster of which another became the writer while this one held the lease; nil: it may come back.
// The other may be a process that was frozen in the middle of its take-over and went on with it long after it had lost the lease: it does
// nothing more, and if this one did nothing either nobody would, for ever. So this one comes back once the other has written nothing for as long as
// a lease lives. Who recovers the cluster by hand holds the cluster lock meanwhile, and is left alone.
func (sw *stateWriter) ousted(ctx context.Context) error {
	state, err := sw.secrets.writableState().Load(ctx)
	if err != nil {
		return stateTrouble(sw.name, err)
	}
	now := sw.clocks.Now()
	if _, generation := sw.secrets.writableState().Known(); generation != sw.quietAt {
		sw.quietAt, sw.quietSince = generation, now
	}
	switch {
	case state.Lock != nil && !core.OwnLock(state.Lock):
		sw.quietSince = now
		return trouble("OtherWriter", "another process took over the state of %s and holds the cluster lock (%s: %s); waiting for its release",
			sw.name, state.Lock.Holder, display.Text(state.Lock.Reason))
	case now.Monotonic-sw.quietSince.Monotonic < statefile.LeaseTTL:
		return trouble("OtherWriter", "another agent took over the state of %s although this agent holds the lease; "+
			"resuming once it has written nothing for %s; if this repeats, check for an agent with a different --shards", sw.name, statefile.LeaseTTL)
	}
	return nil
}

// age is how long this process has been the writer, by the clock that nobody can set.
func (sw *stateWriter) age() time.Duration {
	return sw.clocks.Now().Monotonic - sw.ownedAt.Monotonic
}

// claim swaps this process in as the writer, and makes the state where there is none.
func (sw *stateWriter) claim(ctx context.Context, provisional string) error {
	_, err := sw.secrets.writableState().TakeOver(ctx)
	if !errors.Is(err, objectstore.ErrNotFound) {
		return err
	}
	if provisional != "" {
		return trouble("RevisionRefused", "%s", provisional)
	}
	traces, err := sw.secrets.writableState().Traces(ctx)
	if err != nil {
		return err
	}
	state := &clusterstate.State{
		SchemaVersion: clusterstate.SchemaVersion,
		Cluster: clusterstate.ClusterIdentity{Name: sw.name, ID: schema.ClusterID(sw.secrets.declaredBundle().ClusterID()),
			BundleFingerprint: sw.secrets.declaredBundle().Fingerprint(), CAs: sw.secrets.declaredBundle().CAs()},
	}
	message := "the state backend had no data for this cluster"
	if known, _ := sw.secrets.writableState().Known(); known != nil {
		traces = append(traces, "this agent's cached state")
	}
	if len(traces) > 0 {
		// Something of a past is there without its state: what it knew is lost.
		state.Origin = clusterstate.OriginLost
		message = "the state was lost; traces of an earlier state: " + strings.Join(traces, ", ")
		sw.log.Warn("the cluster's state was lost", "traces", strings.Join(traces, ", "))
	}
	return sw.secrets.writableState().Create(ctx, state, statefile.Event{Action: "StateCreated", Message: message})
}

// fenced notes that another writer was found; this process then stops for the cluster until it takes the lease again.
func (sw *stateWriter) fenced(err error) error {
	if errors.Is(err, statefile.ErrOtherWriter) || errors.Is(err, statefile.ErrNotWriter) {
		sw.owned, sw.lostTo = false, sw.token
	}
	return stateTrouble(sw.name, err)
}

func stateTrouble(cluster string, err error) error {
	reason := "StateUnavailable"
	var forged *statefile.StateForgedError
	var rolledBack *statefile.StateRolledBackError
	switch {
	case errors.Is(err, statefile.ErrOtherBundle):
		reason = "WrongBundle"
	case errors.As(err, &forged):
		reason = "StateForged"
	case errors.As(err, &rolledBack):
		reason = "StateRolledBack"
	case errors.Is(err, statefile.ErrNewerSchema):
		reason = "StateNewer"
	case errors.Is(err, statefile.ErrOtherWriter), errors.Is(err, statefile.ErrNotWriter):
		reason = "OtherWriter"
	}
	return trouble(reason, "cannot manage %s: %w", cluster, err)
}
