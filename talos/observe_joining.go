package talos

import (
	"context"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
)

// readJoinAddresses reads the addresses at which a control plane without data looks for an etcd member.
func (s *Session) readJoinAddresses(ctx context.Context) (func(*Observation), error) {
	endpoints, err := list[*k8s.Endpoint](ctx, s.state, k8s.ControlPlaneNamespaceName, k8s.EndpointType)
	if err != nil {
		return nil, err
	}
	var addresses []string
	for _, endpoint := range endpoints {
		for _, address := range endpoint.TypedSpec().Addresses {
			addresses = append(addresses, address.String())
		}
	}
	slices.Sort(addresses)
	return func(o *Observation) { o.Etcd.JoinAddresses = slices.Compact(addresses) }, nil
}
