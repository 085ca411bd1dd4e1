package recovery

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
)

// lockPrefix begins the name of a recovery, in its marker and in the cluster lock.
const lockPrefix = "recover:"

// NewID returns a random recovery ID.
func NewID() string { return lockPrefix + objectstore.NewNonce()[:16] }

// FenceError reports that the recovery cannot take, or no longer holds, the cluster lock.
type FenceError struct{ Why string }

func (e *FenceError) Error() string { return e.Why }

// StateFence is a [Fence] that uses the lock in the cluster's state. Agents only observe while it
// is held.
type StateFence struct {
	State *statefile.Cluster
	// ID is the recovery ID.
	ID string
	// Revision is the highest that the recovery raises etcd to. Take records it in the state.
	Revision int64
	// Replaces is another recovery from which Take may take the lock.
	Replaces string
}

// Standing returns the ID of the recovery that holds the cluster lock and the agent's unresolved
// intent, if any. It returns the errors of [statefile.Cluster.Load], except that a missing state is
// not an error.
func Standing(ctx context.Context, cluster *statefile.Cluster) (id string, intent *clusterstate.Intent, err error) {
	state, err := cluster.Load(ctx)
	if errors.Is(err, objectstore.ErrNotFound) {
		return "", nil, nil
	}
	if err != nil {
		return "", nil, err
	}
	if state.Lock != nil && strings.HasPrefix(state.Lock.Holder, lockPrefix) {
		id = state.Lock.Holder
	}
	if intents := state.Intents(); len(intents) > 0 {
		intent = intents[0]
	}
	return id, intent, nil
}

// Take makes this process the state's writer and acquires the cluster lock. If there is no state,
// it creates one from identity so that an agent that starts later finds the lock.
func (f *StateFence) Take(ctx context.Context, identity clusterstate.ClusterIdentity, now time.Time) error {
	lock := &clusterstate.Lock{Holder: f.ID, Reason: diag.New("recovering the cluster from a snapshot"), Since: now}
	state, err := f.State.TakeOver(ctx)
	if errors.Is(err, objectstore.ErrNotFound) {
		return f.State.Create(ctx, &clusterstate.State{SchemaVersion: clusterstate.SchemaVersion, Cluster: identity, Origin: clusterstate.OriginLost, Lock: lock,
			RaisedRevision: f.Revision},
			statefile.Event{Action: "StateCreated", Message: "created for a recovery, because no state existed"})
	}
	if err != nil {
		return err
	}
	if state.Cluster.BundleFingerprint != "" && state.Cluster.BundleFingerprint != identity.BundleFingerprint {
		return &FenceError{fmt.Sprintf("the state of %s belongs to a different secrets bundle, as do its machines "+
			"and snapshots; use the cluster's original bundle", identity.Name)}
	}
	return f.State.Swap(ctx, func(s *clusterstate.State) error {
		if s.Lock != nil && strings.HasPrefix(s.Lock.Holder, lockPrefix) && s.Lock.Holder != f.ID && s.Lock.Holder != f.Replaces {
			return &FenceError{fmt.Sprintf("the cluster lock is held by another recovery (%s, since %s)", s.Lock.Holder, s.Lock.Since.Format(time.RFC3339))}
		}
		if s.Lock == nil || s.Lock.Holder != f.ID {
			s.Lock = lock
		}
		s.RaisedRevision = max(s.RaisedRevision, f.Revision)
		return nil
	}, statefile.Event{Action: "RecoveryBegun", Message: f.ID + " holds the cluster lock; agents only observe"})
}

// Hold returns an error unless the recovery holds the lock. If an agent has become the writer in
// the meantime, Hold takes the state back; that agent is idle under the lock and stops once
// replaced.
func (f *StateFence) Hold(ctx context.Context) error {
	state, err := f.State.Load(ctx)
	if err != nil {
		return fmt.Errorf("cannot read the cluster lock: %w", err)
	}
	if state.Lock == nil || state.Lock.Holder != f.ID {
		holder := "nobody"
		if state.Lock != nil {
			holder = state.Lock.Holder
		}
		return &FenceError{fmt.Sprintf("the cluster lock is now held by %s, not by this recovery (%s)", holder, f.ID)}
	}
	if !f.State.IsWriter() {
		if _, err := f.State.TakeOver(ctx); err != nil {
			return fmt.Errorf("cannot keep the cluster lock: %w", err)
		}
	}
	return nil
}

// Begin calls Hold. This recovery's intents are stored only in the marker.
func (f *StateFence) Begin(ctx context.Context, _ Intent) error { return f.Hold(ctx) }

// Check calls Hold.
func (f *StateFence) Check(ctx context.Context) error { return f.Hold(ctx) }

// Release releases the lock and clears the intent, rollout and joins from before the recovery,
// which are obsolete. It records restored, which is nil if no restore finished.
func (f *StateFence) Release(ctx context.Context, what string, restored *clusterstate.RestoreRecord) error {
	if err := f.Hold(ctx); err != nil {
		if _, ok := errors.AsType[*FenceError](err); ok {
			return nil // it is given back already
		}
		return err
	}
	return f.State.Swap(ctx, func(s *clusterstate.State) error {
		s.Lock, s.Joins = nil, nil
		dropConfigWork(s)
		if restored != nil {
			s.LastRestore, s.Manifests = restored, &clusterstate.ManifestSync{Requested: restored.At}
		}
		return nil
	}, statefile.Event{Action: "RecoveryEnded", Message: f.ID + ": " + what})
}

// NoFence is the [Fence] to use when the state is unreachable and the operator has confirmed that
// no agent is running.
type NoFence struct{}

// Hold never fails.
func (NoFence) Hold(context.Context) error { return nil }

// Begin never fails.
func (NoFence) Begin(context.Context, Intent) error { return nil }

// Check never fails.
func (NoFence) Check(context.Context) error { return nil }

// dropConfigWork ends all calls and rollouts, and the rollbacks of a wave. Upgrades continue.
func dropConfigWork(s *clusterstate.State) {
	for _, f := range s.Wave() {
		if !f.Upgrades() {
			s.EditFlight(f.Machine(), func(f *clusterstate.Flight) { f.Rollback = nil })
		}
	}
	for _, f := range s.Flights {
		s.EditFlight(f.Machine(), func(f *clusterstate.Flight) { f.Intent, f.Rollout = nil, nil })
	}
}
