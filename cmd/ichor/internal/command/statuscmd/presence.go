package statuscmd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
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

// Observer reads the applied commit from a checkout, and only reads from the machines. It is safe for concurrent use.
func Observer(a *cli.App, store objectstore.Store, state *cli.StateFlags, open CheckoutOpener, scrubber *scrub.Scrubber) stateObserver {
	configure := sync.OnceValues(func() (reconcile.Config, error) { return observerConfig(a, state, scrubber) })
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
func observerConfig(a *cli.App, state *cli.StateFlags, scrubber *scrub.Scrubber) (reconcile.Config, error) {
	if len(state.Identities) == 0 {
		return reconcile.Config{}, errors.New("--age-identity is not set")
	}
	identities, err := state.Load()
	if err != nil {
		return reconcile.Config{}, err
	}
	cache, _ := setup.CacheDir(a.Getenv(cli.EnvironmentName("cache"))) // Without one, an endpoint that is down is only a notice.
	return reconcile.Config{
		CacheDir:   cache,
		Identities: func() (*sealed.Identities, error) { return identities, nil },
		Clock:      a.Clock, Clocks: statefile.SystemClocks(), Log: slog.New(slog.DiscardHandler), Scrubber: scrubber,
		OpenNodes: func(bundle *secretbundle.Bundle) gate.Nodes {
			return gate.NewNodes(talos.NewClient(bundle, talos.ClientOptions{Clock: a.Clock, Scrubber: scrubber, ReadOnly: true}))
		},
		OpenKubernetes: reconcile.OpenKubernetes(a.Clock.Now),
	}, nil
}
