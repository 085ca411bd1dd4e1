package disaster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/helper/sleep"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/talos/secretbundle"
)

// loadState returns the cluster's state, or an empty one if there is none.
func (r *Recovery) loadState(ctx context.Context) (*clusterstate.State, error) {
	if r.state == nil {
		return &clusterstate.State{}, nil
	}
	state, err := r.state.Load(ctx)
	switch {
	case errors.Is(err, objectstore.ErrNotFound):
		return &clusterstate.State{}, nil
	case err != nil:
		return nil, r.stateError(err)
	}
	return state, nil
}

func (r *Recovery) stateError(err error) error {
	if _, ok := errors.AsType[*recovery.FenceError](err); ok {
		return failure.Refuse(err, "")
	}
	return failure.New(fmt.Errorf("state of %s: %w", r.Name, err), "if it is lost or read-only, stop every agent "+
		"and omit --state")
}

// checkClusterName refuses a mistyped cluster name, which would take a lock that no agent checks.
func (r *Recovery) checkClusterName(ctx context.Context) error {
	if r.UseFleet {
		return nil
	}
	_, err := r.state.Load(ctx)
	if !errors.Is(err, objectstore.ErrNotFound) {
		return nil // Other errors are reported when the state is used.
	}
	names, err := statefile.Clusters(ctx, r.store)
	if err != nil {
		return r.stateError(err)
	}
	for _, name := range names {
		other, err := statefile.OpenCluster(r.store, statefile.Options{Name: name, Sealer: r.source.Owner.Sealer, WriterID: objectstore.NewNonce(), Clock: r.Clock})
		if err != nil {
			return failure.New(err, "")
		}
		var forged *statefile.StateForgedError
		state, err := other.Load(ctx)
		switch {
		case errors.As(err, &forged), errors.Is(err, objectstore.ErrNotFound): // another bundle's
		case err != nil:
			return r.stateError(err)
		case state.Cluster.ID == r.source.Owner.ClusterID:
			return failure.Refuse(fmt.Errorf("--state has no state for %s, but %s uses the same secrets bundle; "+
				"recovering under another name would not lock out the agents of %s",
				r.Name, name, name), "set --cluster "+name+", or set --fleet to a checkout that declares both clusters")
		}
	}
	return nil
}

func (r *Recovery) fence(id string) *recovery.StateFence {
	return &recovery.StateFence{State: r.state, ID: id}
}

// takeFence takes the cluster lock, if there is a state, and waits until an agent's last call can no
// longer arrive.
func (r *Recovery) takeFence(ctx context.Context, m *recovery.Marker) (recovery.Fence, error) {
	suffix, err := r.ownSuffix(ctx)
	if err != nil {
		return nil, failure.New(err, "set --work to another directory")
	}
	if r.state == nil {
		if m.ID == "" {
			m.ID = recovery.NewID()
		}
		return recovery.NoFence{}, nil
	}
	id, _, err := recovery.Standing(ctx, r.state)
	if err != nil {
		return nil, r.stateError(err)
	}
	replaced := ""
	if id != "" && id != m.ID && workSuffix(id) != suffix {
		if !r.StartOver {
			return nil, failure.Refuse(fmt.Errorf("the cluster lock is held by a recovery (%s) whose marker is elsewhere; nothing was sent to any machine", id),
				"resume it where it was started, with the same --work, or add --start-over to replace it")
		}
		replaced, id = id, ""
	}
	if m.ID == "" {
		if m.ID = id; id == "" { // An existing lock is from a run that died before writing the marker.
			m.ID = recovery.NewID() + suffix
		}
	}
	fence := r.fence(m.ID)
	fence.Revision, fence.Replaces = m.Snapshot.Highest(), replaced
	// A new state starts at the current bundle. The agent finds a rotation on the machines.
	identity := clusterstate.ClusterIdentity{Name: r.Name, ID: r.source.Owner.ClusterID, BundleFingerprint: r.source.Bundle.Fingerprint(), CAs: r.source.Bundle.At(secretbundle.CAOld).CAs()}
	if err := fence.Take(ctx, identity, r.Clock.Now().UTC()); err != nil {
		return nil, r.stateError(err)
	}
	if replaced != "" { // Its last call may still arrive.
		if err := sleep.For(ctx, r.Clock, r.Timing.Settle); err != nil {
			return nil, err
		}
	}
	_, intent, err := recovery.Standing(ctx, r.state) // An agent could start a call until the lock was taken.
	if err != nil {
		return nil, r.stateError(err)
	}
	if intent == nil {
		return fence, nil
	}
	limit := r.Timing.Standing
	if intent.Action == string(recovery.ActConfig) {
		// The recovery waits for an installing machine itself, so only the call must have ended.
		limit = min(limit, 2*r.Timing.Call)
	}
	if left := limit - r.Clock.Since(intent.At); left > 0 {
		left = min(left, limit)
		r.progress(fmt.Sprintf("an agent started %s on %s at %s; waiting up to %s for it to finish", intent.Action, intent.Machine, intent.At.Format(time.RFC3339), left.Round(time.Second)))
		return fence, sleep.For(ctx, r.Clock, left)
	}
	return fence, nil
}
