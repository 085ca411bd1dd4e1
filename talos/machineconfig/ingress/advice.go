package ingress

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/talos/machineconfig/addressing"
)

// mostAddresses limits the addresses in a rule that a message gives.
const mostAddresses = 8

// outsideClients are the clients of a service whose addresses no config has.
var outsideClients = map[Service]string{
	TalosAPI:  "Ichor's address and yours",
	APIServer: "Ichor's address, yours and any load balancer's",
}

// advise says how to end the closure of a need. clients are all machines that have the need.
func (c Closure) advise(h Host, n need, clients []Machine, podsWithheld bool) string {
	if !h.blocks || len(c.Sources) == 0 {
		clients = c.Sources // Entries are added to the existing rules. A new rule lists every port and client.
	}
	subnets, known := subnetsFor(n, clients)
	withPods := c.Pods || h.blocks && len(n.pods) > 0
	sources := "the addresses from which they connect"
	if withPods {
		subnets = append(subnets, h.pods...)
		known = known && !podsWithheld
		sources += ", including the pod networks"
	}
	if c.doubtful && len(c.Sources) > 0 && (!known || slices.ContainsFunc(c.Sources, func(m Machine) bool { return m.Host == nil })) {
		return "start any that is down, or open the port to all addresses"
	}
	outside := outsideClients[n.service]
	if !h.blocks {
		if known {
			sources = entries(subnets)
		}
		if outside != "" {
			outside = ", which must also admit " + outside
		}
		return fmt.Sprintf("add %s to the ingress of each NetworkRuleConfig that selects it%s", sources, outside)
	}
	advice := "add"
	if outside != "" {
		advice = "keep a rule that admits " + outside + ", and add"
	}
	if !known {
		return advice + " a NetworkRuleConfig that admits " + sources
	}
	return fmt.Sprintf("%s the patch {apiVersion: v1alpha1, kind: NetworkRuleConfig, name: %s, portSelector: {ports: [%s], protocol: %s}, ingress: [%s]}",
		advice, h.newRuleName(n.service), numbers(n.ports, ", "), n.protocol, entries(subnets))
}

// newRuleName returns a name that no rule has, because a patch would replace that rule's sources.
func (h Host) newRuleName(service Service) string {
	first := "cluster-" + strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(string(service), "the "), " ", "-"))
	name := first
	for n := 2; slices.Contains(h.ruleNames, name); n++ {
		name = fmt.Sprint(first, "-", n)
	}
	return name
}

// subnetsFor returns every address that the machines may use for a need or, for many, their
// private subnets. known is false if an entry would be a guess, show a secret or admit strangers.
func subnetsFor(n need, machines []Machine) (subnets []netip.Prefix, known bool) {
	for _, m := range machines {
		for _, r := range n.routes {
			sources := r.toAdmit(m)
			if !printable(sources) {
				return nil, false
			}
			for _, source := range sources {
				subnets = append(subnets, source.Within)
			}
		}
	}
	slices.SortFunc(subnets, netip.Prefix.Compare)
	subnets = slices.Compact(subnets)
	if len(subnets) > mostAddresses {
		subnets = summarize(subnets)
	}
	return subnets, len(machines) == 0 || len(subnets) > 0 && len(subnets) <= mostAddresses
}

// entries formats subnets for the ingress of a rule.
func entries(subnets []netip.Prefix) string {
	texts := xslices.Map(subnets, func(subnet netip.Prefix) string { return fmt.Sprintf("{subnet: %q}", subnet) })
	return strings.Join(texts, ", ")
}

// toAdmit returns the addresses of a machine that a rule must admit to open the route.
func (r route) toAdmit(from Machine) (all []addressing.Address) {
	for _, t := range r.targets {
		sources := r.sources(from, t)
		if r.alternatives && len(sources) > 0 && printable(sources) {
			return sources
		}
		all = append(all, sources...)
	}
	return all
}

// printable accepts an unknown address if the config confines it to a private subnet.
func printable(addresses []addressing.Address) bool {
	return !slices.ContainsFunc(addresses, func(a addressing.Address) bool {
		return a.Withheld || !a.Known() && !addressing.PrivateBlock(a.Within).IsValid()
	})
}

// summarize replaces the subnets in each private block with the smallest one that contains them.
func summarize(subnets []netip.Prefix) (found []netip.Prefix) {
	for _, subnet := range subnets {
		block := addressing.PrivateBlock(subnet)
		n := slices.IndexFunc(found, func(p netip.Prefix) bool { return block.IsValid() && addressing.PrivateBlock(p) == block })
		if n < 0 {
			found = append(found, subnet)
			continue
		}
		for !addressing.Covers(found[n], subnet) {
			found[n] = netip.PrefixFrom(found[n].Addr(), found[n].Bits()-1).Masked()
		}
	}
	return found
}
