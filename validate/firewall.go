package validate

import (
	"cmp"

	"ichor.maesh.dev/internal/machineconfig/ingress"
	"ichor.maesh.dev/schema"
)

const ruleFirewall = "firewall"

// checkFirewalls warns of the ports that a machine's firewall closes to the other machines. It is no
// error, because a machine can have addresses and routes that the files do not show.
func (c *configs) checkFirewalls(groups *findingGroups) {
	filtering := map[string][]int{}
	for n, m := range c.fleet.Machines {
		if settings := c.tries[n].Settings; settings != nil && settings.Ingress.Filters() {
			filtering[m.Spec.ClusterRef.Name] = append(filtering[m.Spec.ClusterRef.Name], n)
		}
	}
	if len(filtering) == 0 {
		return
	}
	members := map[string][]int{}
	for n, m := range c.fleet.Machines {
		members[m.Spec.ClusterRef.Name] = append(members[m.Spec.ClusterRef.Name], n)
	}
	for _, cluster := range c.fleet.Clusters {
		name := cluster.Metadata.Name
		evaluated := ingress.NewCluster(c.sourcesOf(members[name]))
		for _, n := range filtering[name] {
			reportClosures(groups, c.fleet.Machines[n], &c.tries[n], evaluated)
		}
	}
}

func reportClosures(groups *findingGroups, m *schema.TalosMachine, try *renderTry, cluster *ingress.Cluster) {
	subject := "the firewall "
	if try.partial {
		subject = "unless an encrypted patch opens it, the firewall "
	}
	for _, closure := range cluster.Closed(m.Metadata.Name, try.Settings.Ingress) {
		at := cmp.Or(try.Settings.FirewallAt, place(&try.cluster.Source, "spec.patches"))
		groups.add(m, ruleFirewall, Warning, at, subject+closure.String())
	}
}
