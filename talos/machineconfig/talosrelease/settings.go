package talosrelease

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
)

// ProxyWithConfigFile is the component for kube-proxy's flags if it reads a config file.
const ProxyWithConfigFile = "kube-proxy with a config file"

// Flag is an entry of a component's extraArgs.
type Flag struct{ Component, Name string }

// Flags returns those of the components that a config enables.
func Flags(c config.Provider) (flags []Flag) {
	add := func(component string, args map[string][]string) {
		for _, name := range slices.Sorted(maps.Keys(args)) {
			flags = append(flags, Flag{component, name})
		}
	}
	if c == nil || c.Machine() == nil {
		return nil
	}
	if kubelet := c.K8sKubeletConfig(); kubelet != nil {
		add("kubelet", kubelet.ExtraArgs())
	}
	if !c.Machine().Type().IsControlPlane() {
		return flags
	}
	add("etcd", EtcdMember(c).ExtraArgs())
	if server := c.K8sAPIServerConfig(); server != nil {
		add("kube-apiserver", server.ExtraArgs())
	}
	if manager := c.K8sControllerManagerConfig(); manager != nil && manager.Enabled() {
		add("kube-controller-manager", manager.ExtraArgs())
	}
	if scheduler := c.K8sSchedulerConfig(); scheduler != nil && scheduler.Enabled() {
		add("kube-scheduler", scheduler.ExtraArgs())
	}
	if proxy := c.K8sProxyConfig(); proxy != nil && proxy.Enabled() {
		add(map[bool]string{true: ProxyWithConfigFile, false: "kube-proxy"}[proxy.UseConfigFile()], proxy.ExtraArgs())
	}
	return flags
}

// NewlyRefused names the flags that one Talos version accepts and another refuses.
func NewlyRefused(flags []Flag, from, to string) (names []string) {
	for _, f := range flags {
		if Reserves(from, f.Component, f.Name) == "" && Reserves(to, f.Component, f.Name) != "" {
			names = append(names, fmt.Sprintf("--%s of %s", f.Name, f.Component))
		}
	}
	return names
}

// Reserves returns the release since which a Talos version refuses a component's flag in extraArgs, or "".
func Reserves(version, component, flag string) (since string) {
	for _, r := range releases {
		switch {
		case !AtLeast(version, r.name):
		case lists(r.reserved[component], flag):
			since = r.name
		case lists(r.freed[component], flag):
			since = ""
		}
	}
	return since
}

// AwaitedService returns the name of the ExtensionServiceConfig without which an official extension
// never lets the boot finish, or "".
func AwaitedService(version, extension string) string {
	name, official := strings.CutPrefix(extension, "siderolabs/")
	if official && slices.ContainsFunc(releases, func(r release) bool { return AtLeast(version, r.name) && lists(r.waiting, name) }) {
		return name
	}
	return ""
}

// GainNoexec returns the kinds of volume whose secure mount gains noexec in an upgrade.
func GainNoexec(from, to string) (kinds []string) {
	for _, r := range releases {
		if AtLeast(to, r.name) && !AtLeast(from, r.name) {
			kinds = append(kinds, r.noexec...)
		}
	}
	return kinds
}

func lists(words, word string) bool { return slices.Contains(strings.Fields(words), word) }
