package effect

import (
	"encoding/pem"
	"fmt"
	"reflect"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"
	configs "github.com/siderolabs/talos/pkg/machinery/config/config"

	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// trustedRoots returns each certificate, so that names, order and comments do not count as changes.
func trustedRoots(c config.Provider) values {
	found := values{}
	for _, text := range c.TrustedRoots().ExtraTrustedRootCertificates() {
		for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
			found[string(block.Bytes)] = true
		}
	}
	return found
}

// ethernetSettings returns only the names of the settings, because Talos applies a new value at once.
func ethernetSettings(c config.Provider) values {
	found := values{}
	for _, link := range c.EthernetConfigs() {
		for _, group := range []any{link.Rings(), link.Channels(), link.FlowControl()} {
			for setting, value := range reflect.ValueOf(group).Fields() {
				if !value.IsZero() {
					found[fmt.Sprintf("%s %T %s", link.Name(), group, setting.Name)] = true
				}
			}
		}
		for feature := range link.Features() {
			found[link.Name()+" feature "+feature] = true
		}
		if link.WakeOnLAN() != nil {
			found[link.Name()+" wakeOnLan"] = true
		}
	}
	return found
}

// hasUdevRules ignores the rules themselves, because Talos reloads them as long as one remains.
func hasUdevRules(c config.Provider) values {
	if udev := c.UdevRulesConfig(); udev == nil || len(udev.Rules()) == 0 {
		return nil
	}
	return values{"": true}
}

// addsExtensionConfig reports whether a service that starts without a config gets its first one.
// Talos assumes that every service is still waiting for that, and does not restart it.
func addsExtensionConfig(active, desired config.Provider, talosVersion string) bool {
	return slices.ContainsFunc(desired.ExtensionServiceConfigs(), func(service configs.ExtensionServiceConfig) bool {
		sameName := func(other configs.ExtensionServiceConfig) bool { return other.Name() == service.Name() }
		waits := talosrelease.AwaitedService(talosVersion, "siderolabs/"+service.Name()) != ""
		return !waits && !slices.ContainsFunc(active.ExtensionServiceConfigs(), sameName)
	})
}

// cpuPartition returns the CPUs of each cgroup. Talos assigns them once, during the boot.
func cpuPartition(c config.Provider) values {
	partition := c.CPUPartitionConfig()
	if partition == nil {
		return nil
	}
	found := values{}
	for root, cpus := range partition.Roots() {
		found[string(root)] = cpus
	}
	for _, slice := range partition.Slices() {
		found["slice "+slice.Name()] = []any{slice.CPUs(), slice.Exclusive()}
	}
	return found
}
