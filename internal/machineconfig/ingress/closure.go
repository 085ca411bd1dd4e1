package ingress

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/nethelpers"

	"ichor.maesh.dev/internal/text/plural"
)

// These limit the machines and the addresses in a message.
const mostListed, mostAddresses = 5, 8

// Closure is a service whose ports a firewall closes to machines that connect to it.
type Closure struct {
	Service Service
	// Sources may include the machine that has the firewall, because machines usually share their rules.
	Sources []Machine

	// clients are all machines that connect to the service.
	clients  []Machine
	protocol nethelpers.Protocol
	// ports are those of allPorts that are closed.
	ports, allPorts []uint16
	blocks          bool
	text            string
}

func (c *Closure) add(from Machine, port uint16) {
	if last := len(c.Sources) - 1; last < 0 || c.Sources[last].Name != from.Name {
		c.Sources = append(c.Sources, from)
	}
	if !slices.Contains(c.ports, port) {
		c.ports = append(c.ports, port)
	}
}

// String names the ports and the sources, and gives the missing rule. It shows nothing of the
// existing rules, which may come from an encrypted patch.
func (c Closure) String() string { return c.text }

// Describe joins the texts of closures.
func Describe(closures []Closure) string {
	var texts []string
	for _, c := range closures {
		texts = append(texts, c.text)
	}
	return strings.Join(texts, "; it also ")
}

// describePorts returns a text such as "TCP port 50001 (trustd)".
func (c Closure) describePorts() string {
	noun := "port"
	if len(c.ports) > 1 {
		noun = "ports"
	}
	return fmt.Sprintf("%s %s %s (%s)", strings.ToUpper(c.protocol.String()), noun, numbers(c.ports, " and "), c.Service)
}

func numbers(ports []uint16, separator string) string {
	var texts []string
	for _, port := range slices.Sorted(slices.Values(ports)) {
		texts = append(texts, strconv.Itoa(int(port)))
	}
	return strings.Join(texts, separator)
}

func (c Closure) describe() string {
	var names []string
	for _, m := range c.Sources {
		names = append(names, m.Name)
	}
	closed := fmt.Sprintf("closes %s to %s", c.describePorts(), plural.List(names, mostListed))
	if !c.blocks {
		return fmt.Sprintf("%s; add %s to the ingress of each NetworkRuleConfig that selects it", closed, entriesFor(c.Sources))
	}
	// A patch replaces an earlier rule of that name, so the rule lists every port and client.
	name := strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(string(c.Service), "the "), " ", "-"))
	advice := "add"
	if c.Service == TalosAPI {
		advice = "keep a rule that admits Ichor's address and yours, and add"
	}
	return fmt.Sprintf("%s; %s the patch {apiVersion: v1alpha1, kind: NetworkRuleConfig, name: cluster-%s, portSelector: {ports: [%s], protocol: %s}, ingress: [%s]}",
		closed, advice, name, numbers(c.allPorts, ", "), c.protocol, entriesFor(c.clients))
}

// entriesFor returns ingress entries with all addresses of the machines or, for many, a private subnet
// that has them. SUBNET stands for what the user must fill in.
func entriesFor(machines []Machine) string {
	var subnets []netip.Prefix
	complete := true
	for _, m := range machines {
		complete = complete && len(m.Addresses) > 0
		for _, address := range m.Addresses {
			subnets = append(subnets, netip.PrefixFrom(address, address.BitLen()))
		}
	}
	summarized := len(subnets) > mostAddresses
	if summarized {
		subnets = enclosing(subnets)
	}
	var entries []string
	for _, subnet := range subnets {
		if summarized && !subnet.Addr().IsPrivate() { // It would admit strangers.
			complete = false
			continue
		}
		entries = append(entries, fmt.Sprintf("{subnet: %q}", subnet))
	}
	if !complete {
		entries = append(entries, "{subnet: SUBNET}")
	}
	return strings.Join(entries, ", ")
}

// enclosing returns the smallest subnet of each address family that contains the given ones.
func enclosing(subnets []netip.Prefix) (found []netip.Prefix) {
	for _, subnet := range subnets {
		n := slices.IndexFunc(found, func(p netip.Prefix) bool { return p.Addr().Is4() == subnet.Addr().Is4() })
		if n < 0 {
			found = append(found, subnet)
			continue
		}
		for !found[n].Contains(subnet.Addr()) {
			found[n] = netip.PrefixFrom(found[n].Addr(), found[n].Bits()-1).Masked()
		}
	}
	return found
}
