package validate

import (
	"cmp"
	"net/netip"
	"slices"

	"ichor.maesh.dev/internal/installation/imagename"
	"ichor.maesh.dev/internal/machineconfig/addressing"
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
	sources := map[string][]ingress.Machine{}
	for n, m := range c.fleet.Machines {
		sources[m.Spec.ClusterRef.Name] = append(sources[m.Spec.ClusterRef.Name], sourceOf(m, &c.tries[n]))
	}
	for _, cluster := range c.fleet.Clusters {
		name := cluster.Metadata.Name
		withholdGuesses(sources[name])
		evaluated := ingress.NewCluster(sources[name])
		for _, n := range filtering[name] {
			reportClosures(groups, c.fleet.Machines[n], &c.tries[n], evaluated)
		}
	}
}

func sourceOf(m *schema.TalosMachine, try *renderTry) ingress.Machine {
	source := ingress.Machine{Name: m.Metadata.Name, ControlPlane: m.Spec.Role == schema.RoleControlPlane}
	ip, _ := netip.ParseAddr(m.Spec.Host())
	endpoint := addressing.Endpoint{IP: ip.Unmap().WithZone("")}
	if try.Settings != nil {
		source.Host = &try.Settings.Ingress
		installer, _ := imagename.Parse(try.Settings.Installer.Image)
		endpoint.InCloud = imagename.IsCloud(installer.Platform)
	}
	source.Addresses = cmp.Or(source.Host, &ingress.Host{}).Addressing.Declared(endpoint)
	for n, a := range source.Addresses {
		// A patch that cannot be decrypted may select another address.
		text := a.IP().String()
		source.Addresses[n].Withheld = try.partial || a.IP() != endpoint.IP && try.Settings.Redact(text) != text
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

// withholdGuesses keeps endpoints out of printed rules if the firewall expects all machines on another
// network. They may then belong to NAT or a VPN, and a rule for them would leave the port closed.
func withholdGuesses(sources []ingress.Machine) {
	expected := map[netip.Prefix]bool{}
	var addresses []netip.Addr
	for _, source := range sources {
		for _, subnet := range cmp.Or(source.Host, &ingress.Host{}).ClusterSubnets() {
			expected[subnet] = true
		}
		for _, a := range source.Addresses {
			addresses = append(addresses, a.IP())
		}
	}
	if len(expected) == 0 {
		return
	}
	for subnet := range expected {
		if slices.ContainsFunc(addresses, subnet.Contains) {
			return
		}
	}
	for _, source := range sources {
		for n, a := range source.Addresses {
			if a.Known() && a.Link == "" { // No config has it.
				source.Addresses[n].Withheld = true
			}
		}
	}
}
