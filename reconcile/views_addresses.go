package reconcile

import (
	"slices"
	"strings"

	"ichor.maesh.dev/internal/machineconfig/nodeaddress"
	"ichor.maesh.dev/internal/machineconfig/transition"
	"ichor.maesh.dev/internal/meaning"
	"ichor.maesh.dev/talos"
)

// addressSources start the names of the settings that can give a machine another address or link.
var addressSources = []string{"machine.network", "machine.kernel", "machine.files", "machine.pods", "machine.udev", "Link", "Bond", "Bridge", "Dummy", "Veth",
	"VLAN", "VRF", "DHCP", "Wireguard", "KubeSpan", "SideroLink", "Layer2VIP", "HCloudVIP", "ExtensionService", "KernelModule", "Udev"}

func changesAddresses(c meaning.Change) bool {
	return slices.ContainsFunc(addressSources, func(prefix string) bool { return strings.HasPrefix(c.Setting, prefix) })
}

func changesTime(c meaning.Change) bool {
	return strings.HasPrefix(c.Setting, "TimeSyncConfig") || strings.HasPrefix(c.Setting, "ResolverConfig") || strings.HasPrefix(c.Setting, "StaticHostConfig")
}

// misfit returns why the desired config does not fit the addresses and links that a machine shows, or "".
func (c *Comparer) misfit(name string, v ConfigView, o talos.Observation, wanted *talos.Rendered) string {
	if v.Upgrade != "" {
		return "" // Another image can bring other links.
	}
	if !v.ChangesAddresses {
		return newAddressMismatch(o, wanted)
	}
	// The addresses are only known once the config is active, so the health check decides on them.
	if transition.MissingLink.AllowedBy(c.cluster) {
		return ""
	}
	return o.CheckVirtualIP(name, wanted)
}

// newAddressMismatch ignores a service that has no address already, because the change may be its repair.
func newAddressMismatch(o talos.Observation, wanted *talos.Rendered) string {
	existing := nodeaddress.Mismatches(o.Active, o.Addresses)
	for _, mismatch := range nodeaddress.Mismatches(wanted.Config, o.Addresses) {
		if !slices.ContainsFunc(existing, func(m nodeaddress.Mismatch) bool { return m.Service == mismatch.Service }) {
			return mismatch.Message
		}
	}
	return ""
}

// needLinks returns the targets that must be observed again with their links, which an ordinary pass does not read.
func needLinks(targets []talos.Target, seen map[string]Seen) (again []talos.Target) {
	for _, target := range targets {
		if target.ControlPlane && seen[target.Name].Config.ChangesAddresses {
			target.Links = true
			again = append(again, target)
		}
	}
	return again
}
