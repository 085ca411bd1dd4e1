package ops

import (
	"fmt"
	"slices"

	"ichor.maesh.dev/talos"
)

// checkEndpointMoved keeps a working control plane for as long as it may be a machine's cluster endpoint.
func (s Situation) checkEndpointMoved(r removed) (refuse, wait string) {
	if !s.Etcd.Joined[r.name] || s.Spec.Node.SkipGates {
		return "", ""
	}
	if s.In.URLNames(s.In.Cluster.Object.Spec.Endpoint, r.name) {
		return fmt.Sprintf("%s is the cluster's spec.endpoint; move the endpoint first, or sign a removal with --skip-gates", r.name), ""
	}
	// The issuer keeps the old endpoint, so it shows that there was a move even after the rollout.
	wasEndpoint := r.seen.Active != nil && slices.ContainsFunc(talos.TokenIssuerOf(r.seen.Active).Issuers, func(issuer string) bool {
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
			return s.waitWithDeadline(fmt.Sprintf("%s still uses %s as the cluster endpoint; "+
				"the new one must roll out first, without an upgrade or any change that needs a reboot", name, r.name))
		}
		compared := seen.Config.Active != "" && seen.Config.Wanted != ""
		if wasEndpoint && !compared {
			return s.waitWithDeadline(fmt.Sprintf("cannot read whether %s still uses %s as the cluster endpoint; "+
				"start or remove that machine, or sign a removal with --skip-gates", name, r.name))
		}
	}
	return "", ""
}
