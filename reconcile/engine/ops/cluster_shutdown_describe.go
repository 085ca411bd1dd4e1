package ops

import (
	"net/url"
	"slices"
	"strings"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate"
)

// StateInside returns why the state backend at host would stop with the cluster, or diag.None. Service
// names and networks repeat across clusters, so they count only if the agent runs in this one.
func StateInside(c core.Cluster, host string, agentInside bool) diag.Message {
	is := validate.Inside(&schema.Fleet{Clusters: []*schema.TalosCluster{c.Object}, Machines: c.Machines}, host)
	if is == "" || !agentInside && !isAddressOf(c, host) {
		return diag.None
	}
	return diag.Newf("the state backend (%s) is %s, so it would stop halfway through the shutdown", host, is).
		With(remedy.Do("move the state outside the cluster"))
}

// isAddressOf reports whether an endpoint is at one of the cluster's own addresses.
func isAddressOf(c core.Cluster, endpoint string) bool {
	host := func(address string) string {
		if u, err := url.Parse(address); err == nil && u.Host != "" {
			address = u.Host
		}
		return strings.ToLower(core.Host(address))
	}
	return host(endpoint) == host(c.Endpoint()) ||
		slices.ContainsFunc(c.Machines, func(m *schema.TalosMachine) bool { return host(endpoint) == host(m.Spec.Endpoint) })
}
