package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"ichor.maesh.dev/cmd/ichor/internal/access"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/scrub"
	"ichor.maesh.dev/internal/sealed"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// readHeartbeat returns what last held a cluster's lease. It is zero if nothing ever has.
func readHeartbeat(ctx context.Context, store statefile.Store, cluster string) (statefile.Heartbeat, error) {
	shards, err := statefile.ReadShards(ctx, store)
	if err != nil && !errors.Is(err, statefile.ErrNotFound) {
		return statefile.Heartbeat{}, err
	}
	beat, err := statefile.ReadHeartbeat(ctx, store, statefile.ShardOf(cluster, max(shards, 1)), cluster)
	if errors.Is(err, statefile.ErrNotFound) {
		err = nil
	}
	return beat, err
}

// hasNoAgent reports whether 'ichor apply' manages a state. A directory that was never used counts,
// because an agent for it would have to run on this host.
func hasNoAgent(store statefile.Store, beat statefile.Heartbeat) bool {
	return beat.Runner == statefile.RunnerApply || beat.RenewedAt.IsZero() && access.StoreHost(store) == ""
}

const (
	// An agent counts as gone after this long without a heartbeat. One inside the cluster may be
	// rebooting with its machine, and 'agent --once' runs from a scheduler.
	agentGrace       = 5 * time.Minute
	hostedAgentGrace = 20 * time.Minute
	onceGrace        = time.Hour
	// startGrace lets an agent that was started just before a command take its lease.
	startGrace = 2 * statefile.LeaseTTL
)

var errAgentGone = errors.New("no agent is running")

// agentGone returns an [errAgentGone] if a command that has waited so long should stop waiting for an agent.
func agentGone(c *reconcile.ClusterStatus, waited time.Duration) error {
	f := c.Freshness
	if f == nil || f.Running || f.ConfirmedAt == "" || c.Reason == "NoCluster" {
		return nil
	}
	grace := agentGrace
	switch {
	case f.Agentless: // The next run may be a CI job that has not started yet.
		if waited < onceGrace {
			return nil
		}
	case f.HostsAgent:
		grace = hostedAgentGrace
	case f.Once:
		grace = onceGrace
	}
	if f.Agentless && !f.Shared || waited < startGrace || time.Duration(f.AgeSeconds)*time.Second < grace {
		return nil
	}
	return &exitError{code: exitWaiting, err: fmt.Errorf("%w for %s; the last one was seen at %s", errAgentGone, c.Name, f.ConfirmedAt),
		hint: "start the agent, or run 'ichor apply' in its place"}
}

// stateObserver updates a stored state from the machines.
type stateObserver = func(context.Context, *statefile.State) (*statefile.State, *statefile.Details, error)

// observer reads the applied commit from the checkout in dir, and only reads from the machines.
func (a *app) observer(store statefile.Store, state *stateFlags, dir string, scrubber *scrub.Scrubber) stateObserver {
	return func(ctx context.Context, stored *statefile.State) (*statefile.State, *statefile.Details, error) {
		if len(state.identities) == 0 {
			return nil, nil, errors.New("--age-identity is not set")
		}
		identities, err := state.load()
		if err != nil {
			return nil, nil, err
		}
		checkout, err := gitsource.OpenCheckout(dir)
		if err != nil {
			return nil, nil, fmt.Errorf("%w; set --fleet to one", err)
		}
		return reconcile.ObserveState(ctx, reconcile.Config{
			Identities: func() (*sealed.Identities, error) { return identities, nil }, Mark: statefile.LocationHash(store),
			Clock: a.clock, Clocks: statefile.SystemClocks(), Log: slog.New(slog.DiscardHandler), Scrubber: scrubber,
			OpenNodes: func(bundle *talos.Bundle) reconcile.Nodes {
				return reconcile.TalosNodes(talos.NewClient(bundle, talos.ClientOptions{Clock: a.clock, Scrubber: scrubber, ReadOnly: true}))
			},
			OpenKubernetes: reconcile.OpenKubernetes(a.clock.Now),
			OpenState: func(cluster string, bundle *talos.Bundle) (reconcile.StateStore, error) {
				sealer, err := access.Sealer(bundle)
				if err != nil {
					return nil, err
				}
				return statefile.OpenCluster(store, statefile.Options{Name: cluster, Sealer: sealer})
			},
		}, checkout.Revision, stored)
	}
}
