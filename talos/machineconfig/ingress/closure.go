package ingress

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/nethelpers"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/plural"
)

// mostListed limits the machines in a message.
const mostListed = 5

// Closure is a service whose ports a firewall closes to machines or pods that connect to it.
type Closure struct {
	Service Service
	// Sources may include the machine that has the firewall, because machines usually share their rules.
	Sources []Machine
	// Pods is set if the machine's own pods lose the service.
	Pods bool
	// Proven is set if the closure does not depend on a guess at an address.
	Proven bool

	// outright names the sources to which a port is closed whichever address they use.
	outright []string
	// doubtful is set if the ports are open to some of the addresses that the sources may use.
	doubtful bool
	protocol nethelpers.Protocol
	ports    []uint16
	advice   string
	// key is equal for the closures of machines with the same firewall and networks.
	key string
}

func (c *Closure) add(from Machine, port uint16, v verdict) {
	if last := len(c.Sources) - 1; last < 0 || c.Sources[last].Name != from.Name {
		c.Sources = append(c.Sources, from)
	}
	if v.outright {
		c.outright = append(c.outright, from.Name)
	}
	c.addPort(port, v.proven)
}

func (c *Closure) addPort(port uint16, proven bool) {
	c.Proven = c.Proven || proven
	c.ports = xslices.AppendNew(c.ports, port)
}

// exclude records the closure for the sources that have no exclusion yet.
func (c Closure) exclude(owner string, found map[string]Exclusion) {
	text := fmt.Sprintf("the firewall of %s closes %s to it", owner, c.describePorts())
	for _, source := range c.Sources {
		if source.Name == owner {
			continue
		}
		exclusion := found[source.Name]
		exclusion.Selected = cmp.Or(exclusion.Selected, text)
		if slices.Contains(c.outright, source.Name) {
			exclusion.Outright = cmp.Or(exclusion.Outright, text)
		}
		found[source.Name] = exclusion
	}
}

// String names the ports and the sources, and gives the missing rule if its addresses are known. It shows nothing of the
// existing rules, which may come from an encrypted patch.
func (c Closure) String() string { return c.describe() + "; " + c.advice }

// Describe joins the texts of closures.
func Describe(closures []Closure) string {
	texts := xslices.Map(closures, Closure.String)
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
	texts := xslices.Map(slices.Sorted(slices.Values(ports)), func(port uint16) string { return strconv.Itoa(int(port)) })
	return strings.Join(texts, separator)
}

func (c Closure) describe() string {
	names := xslices.Map(c.Sources, func(m Machine) string { return m.Name })
	var clients []string
	if len(names) > 0 {
		clients = append(clients, "to "+plural.List(names, mostListed))
	}
	if c.Pods {
		clients = append(clients, "to its own pods")
	}
	ports := c.describePorts() + " " + strings.Join(clients, " and ")
	if c.doubtful {
		return "may close " + ports + ", because Ichor cannot tell from which addresses they connect"
	}
	return "closes " + ports
}
