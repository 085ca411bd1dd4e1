package plan

import (
	"net/url"
	"strings"

	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/internal/core"
)

// noteMoves explains changes to a machine's address or hostname.
func (c *clusterPlan) noteMoves(in reconcile.Input) {
	for _, m := range in.Cluster.Machines {
		name := m.Metadata.Name
		if strings.Contains(in.Seen[name].Config.Why, core.FieldHostname) {
			c.note("%s registers a new Kubernetes Node; local volumes and labels set outside Git stay with the old one, which you must delete", name)
		}
		record := in.State.Machines[name]
		if record == nil || !record.Managed || record.Address == "" || record.Address == m.Spec.Endpoint {
			continue
		}
		c.note("%s moves from %s to %s; a patch, DHCP or DNS must give it that address, and the agent tries both until then", name, record.Address, m.Spec.Endpoint)
		if endpoint, err := url.Parse(in.Cluster.Object.Spec.Endpoint); err == nil && endpoint.Hostname() == core.Host(record.Address) {
			c.note("the cluster's endpoint is the old address of %s; move it to a virtual IP or DNS name first", name)
		}
	}
}
