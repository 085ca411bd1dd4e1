package validate

import (
	"cmp"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/ingress"
)

// RuleFirewall is the rule of a closed port. The agent applies it to each machine, and not to a commit.
const RuleFirewall = "firewall"

// checkFirewalls reports the connections within each cluster that its configs prevent. A closed port is
// only a warning here, because it takes a base to tell whether the machines already run with it.
func (c *configs) checkFirewalls(groups *findingGroups) {
	members := map[string][]int{}
	restricted := map[string]bool{}
	for n, m := range c.fleet.Machines {
		name := m.Spec.ClusterRef.Name
		members[name] = append(members[name], n)
		if settings := c.tries[n].Settings; settings != nil {
			restricted[name] = restricted[name] || settings.Ingress.Filters() || len(settings.Ingress.Addressing.EtcdListening.Subnets) > 0
		}
	}
	for _, cluster := range c.fleet.Clusters {
		name := cluster.Metadata.Name
		if !restricted[name] {
			continue
		}
		evaluated := ingress.NewCluster(c.sourcesOf(members[name]))
		for _, n := range members[name] {
			reportClosures(groups, c.fleet.Machines[n], &c.tries[n], evaluated)
		}
		c.checkEtcdJoin(groups, cluster, members[name], evaluated)
	}
}

func reportClosures(groups *findingGroups, m *schema.TalosMachine, try *renderTry, cluster *ingress.Cluster) {
	if try.Settings == nil {
		return
	}
	for _, closure := range cluster.Closed(m.Metadata.Name, try.Settings.Ingress) {
		at := cmp.Or(try.Settings.FirewallAt, place(&try.cluster.Source, "spec.patches"))
		groups.add(m, RuleFirewall, Warning, at, describeClosure(try, closure))
	}
}

func describeClosure(try *renderTry, closure ingress.Closure) string {
	if try.partial {
		return "unless an encrypted patch opens it, the firewall " + closure.String()
	}
	return "the firewall " + closure.String()
}
