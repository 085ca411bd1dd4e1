package main

import (
	"errors"
	"fmt"
	"os"
	"sync"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/change"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/locate"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/reconcile/setup"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos/secretbundle"
)

// sealerMaker returns what a cluster's state is verified with.
type sealerMaker = func(cluster string) (*statefile.Sealer, error)

// sealer makes the sealer of one cluster.
func (f *statusFlags) sealer(name string) (*statefile.Sealer, error) {
	return f.sealers([]string{name})(name)
}

// sealers returns a function that makes the sealers of some clusters, or of all. It reads the fleet's
// directory and the identities once, when it first needs them.
func (f *statusFlags) sealers(clusters []string) sealerMaker {
	loadIdentities := sync.OnceValues(f.state.load)
	fleets := sync.OnceValue(func() access.Fleets {
		return access.FleetsIn(os.DirFS(f.fleet), access.Scope{Paths: change.Roots(f.fleet, f.paths), Clusters: clusters})
	})
	return func(name string) (*statefile.Sealer, error) {
		if len(f.state.identities) == 0 {
			return nil, errors.New("--age-identity is not set")
		}
		identities, err := loadIdentities()
		if err != nil {
			return nil, err
		}
		if f.fleet == "" {
			return nil, fmt.Errorf("%w; set --fleet to a checkout", locate.ErrNotFound)
		}
		fleet, _ := fleets().Outline(name)
		cluster := fleet.Cluster(name)
		if cluster == nil {
			return nil, fmt.Errorf("%s contains no valid TalosCluster %s; set --fleet to a checkout, or run 'ichor validate' to find errors", f.fleet, name)
		}
		bundle, err := decryptBundle(fleet, cluster, identities)
		if err != nil {
			return nil, err
		}
		return setup.Sealer(bundle)
	}
}

// decryptBundle decrypts the secrets bundle of a cluster.
func decryptBundle(fleet *schema.Fleet, cluster *schema.TalosCluster, identities *sealed.Identities) (*secretbundle.Bundle, error) {
	file, data, err := fleet.ReadRef(cluster.Source.File, cluster.Spec.Secrets)
	if err != nil {
		return nil, err
	}
	plain, _, err := identities.Open(file, data)
	if err != nil {
		return nil, err
	}
	return secretbundle.Load(plain)
}
