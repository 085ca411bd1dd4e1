package reconcile

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"ichor.maesh.dev/internal/bundles"
	"ichor.maesh.dev/internal/sealed"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/decide"
	"ichor.maesh.dev/reconcile/internal/status"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// promotion is what a worker keeps for spec.rollout.after.
type promotion struct {
	// began is when the current pass started to observe, and observed that of the last stored one.
	began, observed statefile.Instant
	// upstream was read at readAt from state, which belongs to the cluster named in of.
	upstream *core.Upstream
	readAt   statefile.Instant
	state    StateStore
	of       string
}

// observePromotion finds out whether a cluster waits for this one, and reads the cluster that this
// one waits for. That may be another agent's, so its record always comes from the store.
func (w *worker) observePromotion(ctx context.Context, in *core.Input, identities *sealed.Identities) {
	p, facts, fleet := &w.promotion, in.Promotion(), w.good.Fleet
	p.began = w.agent.clocks.Now()
	facts.SincePass = p.began.Since(p.observed)
	// A mistake in the follower's document must not erase the record.
	facts.Followed = in.State.Soaks != nil && len(fleet.Broken) > 0 || slices.ContainsFunc(fleet.Clusters, func(c *schema.TalosCluster) bool {
		return c.Spec.Rollout.After != nil && c.Spec.Rollout.After.Cluster == w.name
	})
	after := in.Cluster.Object.Spec.Rollout.After
	if after == nil {
		return
	}
	if p.of != after.Cluster {
		p.of, p.state, p.upstream = after.Cluster, nil, nil
	}
	if p.upstream == nil || p.began.Since(p.readAt) >= w.agent.timing.Reread {
		p.upstream, p.readAt = &core.Upstream{}, p.began
		if state, err := w.readUpstream(ctx, identities); err == nil {
			p.upstream.Soaks, p.upstream.Problem = state.Soaks, status.CommitFailure(state)
		} else if p.state = nil; !errors.Is(err, statefile.ErrNotFound) {
			p.upstream.Problem = "cannot read its state: " + decide.Stable(err.Error())
		}
	}
	p.upstream.Object = fleet.Cluster(after.Cluster)
	facts.Upstream = p.upstream
}

// readUpstream authenticates the other cluster's state with that cluster's secrets bundle.
func (w *worker) readUpstream(ctx context.Context, identities *sealed.Identities) (*statefile.State, error) {
	p := &w.promotion
	if p.state == nil {
		cluster := w.good.Cluster(p.of).Object
		if cluster == nil {
			return nil, fmt.Errorf("commit %.12s has no valid TalosCluster %s", w.good.Revision.Commit, p.of)
		}
		bundle, err := bundles.Open(w.good.Fleet, cluster, identities)
		if err != nil {
			return nil, err
		}
		if p.state, err = w.agent.openState(p.of, bundle); err != nil {
			return nil, err
		}
	}
	return p.state.Load(ctx)
}
