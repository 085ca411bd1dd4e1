// Package talosrelease describes how Talos releases differ.
package talosrelease

import (
	"cmp"
	"fmt"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/compatibility"
	"golang.org/x/mod/semver"
)

// The oldest and the newest supported release.
const (
	Oldest = "v1.11"
	Newest = "v1.14"
)

// AtLeast reports whether a version, such as v1.14.0-rc.1, belongs to a release, such as v1.14, or
// to a later one. It is false for an invalid version.
func AtLeast(version, release string) bool {
	return semver.Compare(semver.MajorMinor(version), release) >= 0
}

// kinds lists the config document kinds by the first release that has them.
var kinds = map[string][]string{
	"v1.0":  {"v1alpha1"},
	"v1.5":  {"EventSinkConfig", "KmsgLogConfig", "SideroLinkConfig"},
	"v1.6":  {"NetworkDefaultActionConfig", "NetworkRuleConfig"},
	"v1.7":  {"ExtensionServiceConfig", "WatchdogTimerConfig"},
	"v1.8":  {"KubeSpanEndpointsConfig", "TrustedRootsConfig", "VolumeConfig"},
	"v1.10": {"EthernetConfig", "PCIDriverRebindConfig", "UserVolumeConfig"},
	"v1.11": {"ExistingVolumeConfig", "RawVolumeConfig", "SwapVolumeConfig", "ZswapConfig"},
	"v1.12": {
		"BondConfig", "BridgeConfig", "DHCPv4Config", "DHCPv6Config", "DummyLinkConfig",
		"HCloudVIPConfig", "HostnameConfig", "Layer2VIPConfig", "LinkAliasConfig", "LinkConfig",
		"OOMConfig", "RegistryAuthConfig", "RegistryMirrorConfig", "RegistryTLSConfig",
		"ResolverConfig", "StaticHostConfig", "TimeSyncConfig", "VLANConfig", "WireguardConfig",
	},
	"v1.13": {
		"BlackholeRouteConfig", "EnvironmentConfig", "ExternalVolumeConfig",
		"ImageVerificationConfig", "KubeSpanConfig", "RoutingRuleConfig", "TCPProbeConfig",
		"VRFConfig",
	},
}

// OfKind returns the first supported release that accepts a document kind of the machinery.
func OfKind(kind string) string {
	if release := Introduced(kind); AtLeast(release, Oldest) {
		return release
	}
	return Oldest
}

// Introduced is like OfKind, but also returns releases before [Oldest].
func Introduced(kind string) string {
	return cmp.Or(introduced[kind], Newest)
}

// introduced inverts kinds, because the agent looks up every document of every machine in each pass.
var introduced = func() map[string]string {
	releases := map[string]string{}
	for release, names := range kinds {
		for _, name := range names {
			releases[name] = release
		}
	}
	return releases
}()

// Etcd returns the etcd release, such as v3.6, that a Talos version runs by default.
func Etcd(version string) string {
	switch {
	case AtLeast(version, "v1.14"):
		return "v3.7"
	case AtLeast(version, "v1.11"):
		return "v3.6"
	}
	return "v3.5"
}

// ValidatesKubernetes reports whether a Talos version refuses a config whose Kubernetes version it
// does not support. It does so in maintenance mode too, whatever version the config installs.
func ValidatesKubernetes(version string) bool { return AtLeast(version, "v1.11") }

// CheckKubernetes returns an error unless a Talos version supports a Kubernetes version.
func CheckKubernetes(talos, kubernetes string) error {
	host, err := compatibility.ParseTalosVersion(&machine.VersionInfo{Tag: talos})
	if err != nil {
		return fmt.Errorf("invalid Talos version %q: %w", talos, err)
	}
	version, err := compatibility.ParseKubernetesVersion(kubernetes)
	if err != nil {
		return fmt.Errorf("invalid Kubernetes version %q: %w", kubernetes, err)
	}
	return version.SupportedWith(host)
}
