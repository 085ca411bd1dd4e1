package access

import (
	"context"

	"ichor.maesh.dev/internal/network/nodeproxy"
	"ichor.maesh.dev/schema"
)

// CheckProxy fails if --node-proxy names a cluster that is neither in the fleet nor among others.
func CheckProxy(ctx context.Context, fleet *schema.Fleet, others ...string) error {
	others = append(others, fleet.ClusterNames()...)
	for _, m := range fleet.Machines { // They name a cluster whose own document is invalid.
		others = append(others, m.Spec.ClusterRef.Name)
	}
	return nodeproxy.Check(ctx, others)
}
