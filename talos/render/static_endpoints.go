package render

import (
	"net/netip"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/types/cluster"
)

// StaticEndpointsKind is the document that AddStaticEndpoints edits.
const StaticEndpointsKind = cluster.StaticEndpointsKind

// AddStaticEndpoints returns a config with further addresses at which Talos looks for control planes.
func AddStaticEndpoints(provider config.Provider, addresses []netip.Addr) (*Rendered, error) {
	return rewrite(provider, func(d *draft) error {
		endpoints := documentOf[*cluster.StaticEndpointsConfigV1Alpha1](d)
		if endpoints == nil {
			endpoints = cluster.NewStaticEndpointsConfigV1Alpha1()
			d.documents = append(d.documents, endpoints)
		}
		for _, address := range addresses {
			if !slices.Contains(endpoints.EndpointAddresses, address) {
				endpoints.EndpointAddresses = append(endpoints.EndpointAddresses, address)
			}
		}
		return nil
	})
}
