package statuscmd

import (
	"errors"
	"fmt"
	"os"
	"sync"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/change"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/locate"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/reconcile/setup"
	"ichor.maesh.dev/statefile"
)

// sealerMaker returns what a cluster's state is verified with.
type sealerMaker = func(cluster string) (*statefile.Sealer, error)

// Sealer makes the sealer of one cluster.
func (f *StatusFlags) Sealer(name string) (*statefile.Sealer, error) {
	return f.sealers([]string{name})(name)
}

// sealers returns a function that makes the sealers of some clusters, or of all. It reads the fleet's
// directory and the identities once, when it first needs them.
func (f *StatusFlags) sealers(clusters []string) sealerMaker {
	loadIdentities := sync.OnceValues(f.State.Load)
	fleets := sync.OnceValue(func() access.Fleets {
		return access.FleetsIn(os.DirFS(f.Fleet), access.Scope{Paths: change.Roots(f.Fleet, f.Paths), Clusters: clusters})
	})
	return func(name string) (*statefile.Sealer, error) {
		if len(f.State.Identities) == 0 {
			return nil, errors.New("--age-identity is not set")
		}
		identities, err := loadIdentities()
		if err != nil {
			return nil, err
		}
		if f.Fleet == "" {
			return nil, fmt.Errorf("%w; set --fleet to a checkout", locate.ErrNotFound)
		}
		fleet, _ := fleets().Outline(name)
		cluster := fleet.Cluster(name)
		if cluster == nil {
			return nil, fmt.Errorf("%s contains no valid TalosCluster %s; set --fleet to a checkout, or run 'ichor validate' to find errors", f.Fleet, name)
		}
		bundle, err := cli.DecryptBundle(fleet, cluster, identities)
		if err != nil {
			return nil, err
		}
		return setup.Sealer(bundle)
	}
}
