package plan

import (
	"net/url"
	"slices"

	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/talos"
)

// noteEndpoint says what the restarts of API servers do to the cluster endpoint.
func (c *clusterPlan) noteEndpoint(in reconcile.Input, f reconcile.Forecast) {
	endpoint, err := url.Parse(in.Cluster.Object.Spec.Endpoint)
	if err != nil {
		return
	}
	host := endpoint.Hostname()
	var candidates []string
	for name, seen := range in.Seen {
		if core.MayHold(seen, host) {
			candidates = append(candidates, name)
		}
	}
	for _, step := range f.Steps {
		a := step.Action
		if a == nil || step.Refused != "" {
			continue
		}
		restarts := a.Kind == core.ActTry && in.Seen[a.Machine].Config.RestartsAPIServer ||
			a.Kind == core.ActSetImage && (a.Component == talos.APIServer || a.Component == talos.Scheduler)
		switch holds := slices.Contains(candidates, a.Machine); {
		case !restarts:
		case holds && len(candidates) > 1:
			c.note("the holder of the virtual IP %s goes last; its kubelet restarts first, which moves the address to another control plane", host)
			return
		case holds || in.Cluster.Machine(a.Machine).Spec.Host() == host:
			c.note("only %s serves the cluster's endpoint, which is down for about a minute if its API server restarts", a.Machine)
			return
		}
	}
}
