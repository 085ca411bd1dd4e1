package validate

import (
	"cmp"
	"net/netip"

	"ichor.maesh.dev/internal/machineconfig/ingress"
	"ichor.maesh.dev/schema"
)

const ruleFirewall = "firewall"

// checkFirewalls warns of the ports that a machine's firewall closes to the other machines. It is no
// error, because a machine's endpoint need not be the address that it connects from.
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
	sources := map[string][]ingress.Machine{}
	for n, m := range c.fleet.Machines {
		sources[m.Spec.ClusterRef.Name] = append(sources[m.Spec.ClusterRef.Name], sourceOf(m, &c.tries[n]))
	}
	for _, cluster := range c.fleet.Clusters {
		name := cluster.Metadata.Name
		evaluated := ingress.NewCluster(sources[name])
		for _, n := range filtering[name] {
			reportClosures(groups, c.fleet.Machines[n], &c.tries[n], evaluated)
		}
	}
}

func sourceOf(m *schema.TalosMachine, try *renderTry) ingress.Machine {
	source := ingress.Machine{Name: m.Metadata.Name, ControlPlane: m.Spec.Role == schema.RoleControlPlane}
	if address, err := netip.ParseAddr(m.Spec.Host()); err == nil {
		source.Addresses = []netip.Addr{address.Unmap().WithZone("")}
	}
	if try.Settings != nil {
		source.Host = &try.Settings.Ingress
	}
	return source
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
