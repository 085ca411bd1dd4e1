package compare

import (
	"slices"
	"strings"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/meaning"
	"ichor.maesh.dev/talos/machineconfig/transition"
	"ichor.maesh.dev/talos/render"
)

// addressSources start the names of the settings that can give a machine another address or link.
var addressSources = []string{"machine.network", "Link", "Bond", "Bridge", "Dummy", "Veth", "VLAN", "MacVLAN", "VXLAN", "VRF", "DHCP", "Wireguard",
	"KubeSpan", "SideroLink", "Layer2VIP", "HCloudVIP", "ExtensionService"}

func changesAddresses(c meaning.Change) bool {
	return slices.ContainsFunc(addressSources, func(prefix string) bool { return strings.HasPrefix(c.Setting, prefix) })
}

func changesTime(c meaning.Change) bool {
	return strings.HasPrefix(c.Setting, "TimeSyncConfig") || strings.HasPrefix(c.Setting, "ResolverConfig") || strings.HasPrefix(c.Setting, "StaticHostConfig")
}

func changesEtcdProcess(c meaning.Change) bool {
	return strings.HasPrefix(c.Setting, "cluster.etcd.extraArgs") || c.Setting == "cluster.etcd.image"
}

// changesPathToRegistry includes the time, because a wrong clock makes certificates invalid.
func changesPathToRegistry(c meaning.Change) bool {
	return changesAddresses(c) || changesTime(c) || strings.HasPrefix(c.Setting, "TrustedRootsConfig") || strings.HasPrefix(c.Setting, "EnvironmentConfig")
}

// misfit returns why the desired config does not fit the addresses and links that a machine shows, or "".
func (c *Comparer) misfit(name string, v core.ConfigView, o talos.Observation, wanted *render.Rendered) string {
	// New addresses are only known once the config is active. A try can show them without harm.
	triesAddresses := v.ChangesAddresses && !v.NeedsReboot
	// That includes a mistake that the machine already has, because any change may be followed by a reboot.
	if v.Stranded != "" && !triesAddresses {
		return v.Stranded
	}
	mayGainLinks := v.Upgrade != ""
	if !v.ChangesAddresses || mayGainLinks || transition.MissingLink.AllowedBy(c.cluster) {
		return ""
	}
	return o.CheckVirtualIP(name, wanted)
}
