package ops

import (
	"slices"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/meaning"
	"ichor.maesh.dev/talos/machineconfig/transition"
)

// checkEndpointMoved keeps a working control plane for as long as it may be a machine's cluster endpoint.
func (s Situation) checkEndpointMoved(r removed) (refuse, wait diag.Message) {
	if !s.Etcd.Joined[r.name] || s.Spec.Node.SkipGates {
		return diag.None, diag.None
	}
	if core.IsEndpoint(s.In, r.name) {
		return diag.Newf("%s is the cluster's spec.endpoint", r.name).With(
			remedy.Edit("move the endpoint first"),
			remedy.Cancel.Then(remedy.Do("sign a removal with --skip-gates")).When("to remove it anyway"),
		), diag.None
	}
	// The issuer keeps the old endpoint, so it shows that there was a move even after the rollout.
	wasEndpoint := r.seen.Active != nil && slices.ContainsFunc(transition.TokensOf(meaning.Of(r.seen.Active)).Issuers, func(issuer string) bool {
		return s.In.URLNames(issuer, r.name)
	})
	for _, m := range s.In.Cluster.Machines {
		name := m.Metadata.Name
		record := s.In.Record(name)
		seen, _ := s.In.Observed(name)
		installed := record.Managed && !record.Removed && seen.Mode != talos.ModeMaintenance
		if name == r.name || !installed {
			continue
		}
		if s.In.HostNames(seen.Config.OldEndpoint, r.name) {
			return s.waitWithDeadline(diag.Newf("%s still uses %s as the cluster endpoint; "+
				"the new one must roll out first, without an upgrade or any change that needs a reboot", name, r.name))
		}
		compared := seen.Config.Active != "" && seen.Config.Wanted != ""
		if wasEndpoint && !compared {
			return s.waitWithDeadline(diag.Newf("cannot read whether %s still uses %s as the cluster endpoint", name, r.name).With(
				remedy.Do("start or remove that machine"),
				remedy.Cancel.Then(remedy.Do("sign a removal with --skip-gates")).When("to remove it anyway"),
			))
		}
	}
	return diag.None, diag.None
}
