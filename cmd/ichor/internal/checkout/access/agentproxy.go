package access

import (
	"context"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/network/nodeproxy"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
)

// CheckProxyClusters stops an agent at its start if --node-proxy names a cluster that is neither in
// Git nor in the state. A cluster that a commit removes keeps its state, so that commit cannot keep
// the agent from restarting. Nor can an outage: the running agent then logs the mistake.
func CheckProxyClusters(ctx context.Context, store objectstore.Store, source *gitsource.Source, paths []string) error {
	if nodeproxy.Check(ctx, nil) == nil {
		return nil // No entry names a cluster.
	}
	stored, err := statefile.Clusters(ctx, store)
	if err != nil || nodeproxy.Check(ctx, stored) == nil {
		return nil //nolint:nilerr // An outage must not keep the agent from starting.
	}
	head, err := source.Poll(ctx)
	if err != nil {
		return nil //nolint:nilerr // An outage must not keep the agent from starting.
	}
	fleet, _ := LoadFleet(head.Tree, paths)
	return CheckProxy(ctx, fleet, stored...)
}
