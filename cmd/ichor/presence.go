package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"

	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/reconcile/setup"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/secretbundle"
)

// stateObserver updates a stored state from the machines.
type stateObserver = func(context.Context, *clusterstate.State) (*clusterstate.State, *clusterstate.Details, error)

// observer reads the applied commit from a checkout, and only reads from the machines. It is safe for concurrent use.
func (a *app) observer(store objectstore.Store, state *stateFlags, open checkoutOpener, scrubber *scrub.Scrubber) stateObserver {
	configure := sync.OnceValues(func() (reconcile.Config, error) { return a.observerConfig(state, scrubber) })
	return func(ctx context.Context, stored *clusterstate.State) (*clusterstate.State, *clusterstate.Details, error) {
		config, err := configure()
		if err != nil {
			return nil, nil, err
		}
		checkout, err := open()
		if err != nil {
			return nil, nil, fmt.Errorf("%w; set --fleet to one", err)
		}
		config.Mark = objectstore.LocationHash(store)
		config.OpenState = func(cluster string, bundle *secretbundle.Bundle) (gate.StateStore, error) {
			sealer, err := setup.Sealer(bundle)
			if err != nil {
				return nil, err
			}
			return statefile.OpenCluster(store, statefile.Options{Name: cluster, Sealer: sealer})
		}
		return reconcile.ObserveState(ctx, config, checkout, stored)
	}
}

// observerConfig returns read-only access to the machines.
func (a *app) observerConfig(state *stateFlags, scrubber *scrub.Scrubber) (reconcile.Config, error) {
	if len(state.identities) == 0 {
		return reconcile.Config{}, errors.New("--age-identity is not set")
	}
	identities, err := state.load()
	if err != nil {
		return reconcile.Config{}, err
	}
	cache, _ := setup.CacheDir(a.getenv(environmentName("cache"))) // Without one, an endpoint that is down is only a notice.
	return reconcile.Config{
		CacheDir:   cache,
		Identities: func() (*sealed.Identities, error) { return identities, nil },
		Clock:      a.clock, Clocks: statefile.SystemClocks(), Log: slog.New(slog.DiscardHandler), Scrubber: scrubber,
		OpenNodes: func(bundle *secretbundle.Bundle) gate.Nodes {
			return gate.NewNodes(talos.NewClient(bundle, talos.ClientOptions{Clock: a.clock, Scrubber: scrubber, ReadOnly: true}))
		},
		OpenKubernetes: reconcile.OpenKubernetes(a.clock.Now),
	}, nil
}
