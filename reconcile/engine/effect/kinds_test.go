package effect

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/test/support/tier"
)

// Talos 1.14 accepts every change without saying whether it took effect, so each document kind
// must be reviewed and listed here.
var (
	// Changes to these kinds are classified by an entry of fields.
	delayedKinds = []struct{ kind, from, to, field string }{
		{"EnvironmentConfig", "variables: {A: a}", "variables: {A: b}", "EnvironmentConfig"},
		{"SecurityProfileConfig", "workloadIsolation: true", "workloadIsolation: false", "SecurityProfileConfig"},
		{"RegistryAuthConfig", "name: a\npassword: a", "name: a\npassword: b", "registries.auth"},
		{"KernelModuleConfig", "name: zfs", "name: zfs\nparameters: [a]", "machine.kernel.modules"},
		{"VolumeConfig", "name: ETCD", "name: ETCD\nprovisioning: {maxSize: 1GiB}", "volumes.provisioning"},
		{"UserVolumeConfig", "name: a", "name: a\nprovisioning: {maxSize: 1GiB}", "volumes.provisioning"},
		{"RawVolumeConfig", "name: a", "name: a\nprovisioning: {maxSize: 1GiB}", "volumes.provisioning"},
		{"SwapVolumeConfig", "name: a", "name: a\nprovisioning: {maxSize: 1GiB}", "volumes.provisioning"},
		{"UnattendedInstallConfig", "installer: {image: 'a:v1'}", "installer: {image: 'b:v1'}", InstallImage},
		{"UnattendedInstallConfig", "provisioning: {diskSelector: {match: disk.cdrom}}", "provisioning: {diskSelector: {match: disk.rotational}}", "machine.install.disk"},
		{"KubeInlineManifestConfig", "name: a\nmanifest: a", "name: a\nmanifest: b", "cluster.inlineManifests"},
		{"KubeExternalManifestConfig", "name: a\nurl: https://example.com/a", "name: a\nurl: https://example.com/b", "cluster.extraManifests"},
		{"KubeProxyConfig", "config: {a: 1}", "config: {a: 2}", "cluster.proxy"},
		{"KubeCoreDNSConfig", "enabled: true", "enabled: false", "cluster.coreDNS"},
		{"KubeNetworkConfig", "dnsDomain: a", "dnsDomain: b", "cluster.coreDNS"},
		{"KubeFlannelCNIConfig", "backendType: vxlan", "backendType: host-gw", "cluster.network.cni"},
		{"TrustedRootsConfig", "name: a\n" + certificates("AAAA"), "name: a\n" + certificates("BBBB"), "TrustedRootsConfig"},
		{"EthernetConfig", "name: eth0\nrings: {rx: 1, tx: 1}", "name: eth0\nrings: {rx: 1}", "EthernetConfig"},
		{"EthernetConfig", "name: eth0\nflowControl: {rx: true, tx: true}", "name: eth0\nflowControl: {rx: true}", "EthernetConfig"},
		{"CPUPartitionConfig", "kubepods: {cpus: 1-3}", "kubepods: {cpus: 2-3}", "CPUPartitionConfig"},
		{"EtcdMemberConfig", "extraArgs: {a: b}", "extraArgs: {a: c}", "cluster.etcd"},
		{"UdevRulesConfig", "rules: [a]", "rules: []", "UdevRulesConfig"},
		{"ExtensionServiceConfig", "name: a", "name: b", "ExtensionServiceConfig"},
		{"LinkConfig", "name: eth0\nmtu: 9000", "name: eth0", "links.mtu"},
		{"ExistingVolumeConfig", "name: a\ndiscovery: {volumeSelector: {match: volume.name == 'a'}}",
			"name: a\ndiscovery: {volumeSelector: {match: volume.name == 'b'}}", "volumes.source"},
		{"ExternalVolumeConfig", "name: a\nmount: {virtiofs: {tag: a}}", "name: a\nmount: {virtiofs: {tag: b}}", "volumes.source"},
		{"ExternalVolumeConfig", "name: a\nmount: {nfs: {server: a, path: /a, version: '4'}}", "name: a\nmount: {nfs: {server: b, path: /a, version: '4'}}", "volumes.source"},
		{"LVMLogicalVolumeConfig", "name: a\ntype: linear", "name: a\ntype: raid1", "volumes.layout"},
		{"LVMLogicalVolumeConfig", "name: a\nprovisioning: {maxSize: 2GiB}", "name: a\nprovisioning: {maxSize: 1GiB}", "LVMLogicalVolumeConfig.maxSize"},
		{"RAIDArrayConfig", "name: a\nmetadata: '1.0'", "name: a\nmetadata: '1.2'", "volumes.layout"},
	}
	// The running consumer follows an addition, a change and a removal of these. links.mtu covers every kind of link.
	liveKinds = []string{
		"BGPInstanceConfig", "BlackholeRouteConfig", "BondConfig", "BridgeConfig",
		"CRIBaseRuntimeSpecConfig", "CRICustomizationConfig", "ContainerConfig", "DHCPv4Config",
		"DHCPv6Config", "DiscoveryIdentityConfig", "DiscoveryServiceConfig", "DummyLinkConfig",
		"EtcFileConfig", "EventSinkConfig", "FilesystemScrubConfig", "FilesystemTrimConfig",
		"HCloudVIPConfig", "HTTPProbeConfig", "HostnameConfig", "ImageCacheConfig",
		"ImageVerificationConfig", "KmsgLogConfig", "KubeAPIServerCAConfig", "KubeAPIServerConfig",
		"KubeAdmissionControlConfig", "KubeAggregatorCAConfig", "KubeAuditPolicyConfig",
		"KubeAuthenticationConfig", "KubeAuthorizerConfig", "KubeClusterConfig",
		"KubeControllerManagerConfig", "KubeCredentialProviderConfig", "KubeEtcdEncryptionConfig",
		"KubeNodeConfig", "KubePrismConfig", "KubeSchedulerConfig", "KubeServiceAccountConfig",
		"KubeSpanConfig", "KubeSpanEndpointsConfig", "KubeStaticPodConfig", "KubeTalosAPIAccessConfig",
		"KubeletConfig", "LVMVolumeGroupConfig", "Layer2VIPConfig", "LinkAliasConfig",
		"NetworkDefaultActionConfig", "NetworkRuleConfig", "OOMConfig", "PCIDriverRebindConfig",
		"RegistryMirrorConfig", "RegistryTLSConfig", "ResolverConfig", "RoutingRuleConfig",
		"SideroLinkConfig", "StaticHostConfig", "SysctlConfig", "SysfsConfig", "TCPProbeConfig",
		"TimeSyncConfig", "VLANConfig", "VRFConfig", "VethConfig", "WatchdogTimerConfig", "WireguardConfig",
		"ZswapConfig",
		"CPUScalingConfig", "ContentLibraryConfig", "DiskSMARTConfig", "EtcdCAConfig", "InlineDataVolumeConfig",
		"KubeAuthenticationWebhookConfig", "MacVLANConfig", "NetworkLinkIngressConfig", "SeccompProfileConfig",
		"StaticEndpointsConfig", "StoragePoolConfig", "VXLANConfig", "VirtualMachineConfig", "VirtualMachineProfileConfig",
		"WorkloadResourceConfig",
	}
)

func TestClassify_DocumentKinds(t *testing.T) {
	for _, c := range delayedKinds {
		head := "apiVersion: v1alpha1\nkind: " + c.kind + "\n"
		change, err := Classify(patched(t, head+c.from), patched(t, head+c.to), "v1.13.6")
		require.NoError(t, err)
		require.Equal(t, []string{c.field}, slices.Concat(change.Reboot, change.Deferred), c.kind)
	}
	require.Equal(t, AtReboot, Of("SecurityProfileConfig"))
}

func TestEveryDocumentKindIsClassified(t *testing.T) {
	tier.Integration(t)
	// The machinery's registry is internal and its JSON schema is incomplete, so read the source.
	dir, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/siderolabs/talos/pkg/machinery").Output()
	require.NoError(t, err)
	var files []string
	require.NoError(t, filepath.WalkDir(filepath.Join(strings.TrimSpace(string(dir)), "config/types"), func(path string, _ os.DirEntry, err error) error {
		if filepath.Ext(path) == ".go" {
			files = append(files, path)
		}
		return err
	}))
	register := regexp.MustCompile(`registry\.Register\((\w+),`)
	var all []string
	for _, file := range files {
		source, err := os.ReadFile(file)
		require.NoError(t, err)
		for _, call := range register.FindAllSubmatch(source, -1) {
			constant := regexp.MustCompile(`\b` + string(call[1]) + ` += "(\w+)"`).FindSubmatch(source)
			require.NotNil(t, constant, file)
			all = append(all, string(constant[1]))
		}
	}
	classified := slices.Clone(liveKinds)
	for _, c := range delayedKinds {
		classified = append(classified, c.kind)
	}
	slices.Sort(classified)
	require.ElementsMatch(t, all, slices.Compact(classified), "classify each new kind, and add it to talosrelease")
}

func TestBreaksBoot_DedicatedVolume(t *testing.T) {
	plain, luks := patched(t, ""), patched(t, strings.Replace(encrypted("a"), "EPHEMERAL", "ETCD", 1))
	require.Contains(t, BreaksBoot(plain, luks, render.Installation{Dedicated: "ETCD, LOG"}), "ETCD")
	require.Empty(t, BreaksBoot(luks, luks, render.Installation{Dedicated: "ETCD, LOG"}))
}
