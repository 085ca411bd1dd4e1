package validate

import (
	"fmt"
	"slices"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/transition"
	"ichor.maesh.dev/talos/render"
)

const dangerAddress = "endpoint-address"

// addressChanges finds the addresses that a change removes although an endpoint still names them.
type addressChanges struct {
	// shared are the virtual IPs that some control plane keeps.
	shared []string
	static map[*render.Settings][]string
}

func newAddressChanges(cluster string, after *configs) addressChanges {
	a := addressChanges{static: map[*render.Settings][]string{}}
	for _, try := range after.tries {
		if try.Settings != nil && try.cluster.Metadata.Name == cluster {
			a.shared = append(a.shared, try.Settings.VirtualIPs...)
		}
	}
	return a
}

func (a addressChanges) has(s *render.Settings, address string) bool {
	if _, known := a.static[s]; !known {
		a.static[s] = transition.StaticAddresses(s.Meaning)
	}
	return slices.Contains(a.static[s], address)
}

func (a addressChanges) dangers(m *schema.TalosMachine, from, to *render.Settings) (found []transition.Danger) {
	report := func(what, address, remedy string) {
		found = append(found, transition.Danger{Name: dangerAddress, Message: fmt.Sprintf("the %s %s is removed, but %s", what, to.Redact(from.Redact(address)), remedy)})
	}
	const lost = "the cluster's endpoint names it, so clients lose the Kubernetes API; keep it until spec.endpoint has changed, unless something else serves it"
	switch own, shared := hostOf(m.Spec.Endpoint), hostOf(to.Endpoint); {
	case a.has(from, own) && !a.has(to, own):
		report("static address", own, "the machine's endpoint names it; keep it, or change spec.endpoint of the machine, unless DHCP assigns it")
	case a.has(from, shared) && !a.has(to, shared):
		report("static address", shared, lost)
	case slices.Contains(from.VirtualIPs, shared) && !slices.Contains(a.shared, shared):
		report("virtual IP", shared, lost)
	}
	return found
}
