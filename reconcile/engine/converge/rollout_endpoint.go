package converge

import (
	"slices"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
)

// heldForEndpoint keeps a worker from moving to an endpoint that the control planes have yet to serve,
// as when their change waits for a reboot.
func heldForEndpoint(d *steps.Decision, name string) core.Verdict {
	outside, endpoint := d.In.Outside(), d.In.Cluster.Endpoint()
	moves := func(machine string) bool { return core.MovesEndpoint(d.In, machine) }
	if outside == nil || outside.Endpoints[endpoint] != fact.No || core.IsControlPlane(d.In.Cluster.Machine(name)) {
		return core.Verdict{}
	}
	oldAnswers := outside.Endpoints[core.ActiveEndpoint(d.In, d.In.Seen[name])] == fact.Yes
	if !oldAnswers || !slices.ContainsFunc(d.Wanted, moves) {
		return core.Verdict{}
	}
	return core.Verdictf("ChangePending", "the config of %s differs from Git; waiting: the endpoint %s does not answer yet, so the control planes get it first",
		name, core.EndpointName(d.In.Cluster))
}
