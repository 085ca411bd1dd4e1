package validate

import (
	"fmt"

	"ichor.maesh.dev/internal/machineconfig/talosrelease"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
)

const ruleIssuer = "service-account-issuer"

// controlPlaneSettings returns the settings of each approved control plane of a cluster, by
// installation. They are nil if the config could not be rendered.
func (c *configs) controlPlaneSettings(cluster string) map[string]*talos.Settings {
	found := map[string]*talos.Settings{}
	for n, m := range c.fleet.Machines {
		if m.Spec.ClusterRef.Name == cluster && m.Spec.Approved && m.Spec.Role == schema.RoleControlPlane {
			found[installationID(m)] = nil
			if c.tries[n].rendered {
				found[installationID(m)] = c.tries[n].Settings
			}
		}
	}
	return found
}

// issuerChanges warns of a change that invalidates the service account tokens of running pods.
func issuerChanges(cluster string, before, after *configs, history History) []Finding {
	was, is := before.controlPlaneSettings(cluster), after.controlPlaneSettings(cluster)
	old, proposed := before.fleet.Cluster(cluster), after.fleet.Cluster(cluster)
	moved, at := old.Spec.Endpoint != proposed.Spec.Endpoint, place(&proposed.Source, "spec.patches")
	if moved {
		at = proposed.Source.At("spec.endpoint")
	}
	fields := "service-account-issuer and api-audiences in cluster.apiServer.extraArgs"
	if talosrelease.AtLeast(proposed.Spec.ContractVersion(), "v1.14") {
		fields = "issuer.issuerURL in a KubeServiceAccountConfig"
	}
	reverts := reversions{history: history, name: cluster, base: before}
	var groups findingGroups
	for _, m := range after.fleet.MachinesOf(cluster) {
		from, existed := was[installationID(m)]
		to, stays := is[installationID(m)]
		issuer, verb, unless := old.Spec.Endpoint, "may", ""
		switch rendered := from != nil && to != nil; {
		case !existed || !stays, rendered && from.Tokens.Compatible(to.Tokens), !rendered && !moved:
			continue
		case rendered:
			issuer, verb = from.Redact(from.Tokens.Issuers[0]), "will"
			if reverts.had(m, func(earlier *talos.Settings) bool { return earlier.Tokens.Compatible(to.Tokens) }) {
				unless = "this reverts an earlier change, and needs nothing if that was rolled back; otherwise "
			}
		}
		groups.add(m, ruleIssuer, Warning, at, unless+fmt.Sprintf("the API server %s reject the service account tokens of running pods, because their issuer or "+
			"audience changes; both default to the cluster's endpoint, so set %s to %s with a control plane patch in the same commit", verb, fields, issuer))
	}
	return groups.findings()
}
