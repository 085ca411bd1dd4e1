package talosrelease

// release is what Ichor knows about a Talos minor version.
type release struct {
	name string
	// latest is the newest version that images covers.
	latest string
	// kubernetes is the version of a new cluster.
	kubernetes string
	// images has the first version and each one that changed an image.
	images []imagesSince
	// kinds are the config document kinds that the release introduced.
	kinds []string
}

type imagesSince struct {
	since string
	Images
}

// releases is ordered from oldest to newest. Those before Oldest only record document kinds.
// docs/dev/new-release.md describes how to add a row.
var releases = []release{
	{name: "v1.0", kinds: []string{"v1alpha1"}},
	{name: "v1.5", kinds: []string{"EventSinkConfig", "KmsgLogConfig", "SideroLinkConfig"}},
	{name: "v1.6", kinds: []string{"NetworkDefaultActionConfig", "NetworkRuleConfig"}},
	{name: "v1.7", kinds: []string{"ExtensionServiceConfig", "WatchdogTimerConfig"}},
	{name: "v1.8", kinds: []string{"KubeSpanEndpointsConfig", "TrustedRootsConfig", "VolumeConfig"}},
	{name: "v1.10", kinds: []string{"EthernetConfig", "PCIDriverRebindConfig", "UserVolumeConfig"}},
	{
		name: "v1.11", latest: "v1.11.6", kubernetes: "v1.34.1",
		images: []imagesSince{
			{"v1.11.0", Images{"gcr.io/etcd-development/etcd:v3.6.4", "registry.k8s.io/pause:3.10"}},
			{"v1.11.3", Images{"gcr.io/etcd-development/etcd:v3.6.5", "registry.k8s.io/pause:3.10"}},
		},
		kinds: []string{"ExistingVolumeConfig", "RawVolumeConfig", "SwapVolumeConfig", "ZswapConfig"},
	},
	{
		name: "v1.12", latest: "v1.12.11", kubernetes: "v1.35.0",
		images: []imagesSince{
			{"v1.12.0", Images{"registry.k8s.io/etcd:v3.6.7", "registry.k8s.io/pause:3.10"}},
			{"v1.12.5", Images{"registry.k8s.io/etcd:v3.6.8", "registry.k8s.io/pause:3.10"}},
			{"v1.12.7", Images{"registry.k8s.io/etcd:v3.6.9", "registry.k8s.io/pause:3.10"}},
			{"v1.12.8", Images{"registry.k8s.io/etcd:v3.6.11", "registry.k8s.io/pause:3.10.1"}},
		},
		kinds: []string{
			"BondConfig", "BridgeConfig", "DHCPv4Config", "DHCPv6Config", "DummyLinkConfig", "HCloudVIPConfig", "HostnameConfig",
			"Layer2VIPConfig", "LinkAliasConfig", "LinkConfig", "OOMConfig", "RegistryAuthConfig", "RegistryMirrorConfig",
			"RegistryTLSConfig", "ResolverConfig", "StaticHostConfig", "TimeSyncConfig", "VLANConfig", "WireguardConfig",
		},
	},
	{
		name: "v1.13", latest: "v1.13.9", kubernetes: "v1.36.2",
		images: []imagesSince{
			{"v1.13.0", Images{"registry.k8s.io/etcd:v3.6.9", "registry.k8s.io/pause:3.10.1"}},
			{"v1.13.1", Images{"registry.k8s.io/etcd:v3.6.11", "registry.k8s.io/pause:3.10.1"}},
			{"v1.13.4", Images{"registry.k8s.io/etcd:v3.6.12", "registry.k8s.io/pause:3.10.1"}},
		},
		kinds: []string{
			"BlackholeRouteConfig", "EnvironmentConfig", "ExternalVolumeConfig", "ImageVerificationConfig", "KubeSpanConfig",
			"RoutingRuleConfig", "TCPProbeConfig", "VRFConfig",
		},
	},
	{
		name: "v1.14", latest: "v1.14.1", kubernetes: "v1.37.0",
		images: []imagesSince{
			{"v1.14.0", Images{"registry.k8s.io/etcd:3.7.1", "registry.k8s.io/pause:3.10.2"}},
		},
		kinds: []string{
			"BGPInstanceConfig", "CRIBaseRuntimeSpecConfig", "CRICustomizationConfig", "ContainerConfig", "DiscoveryIdentityConfig",
			"DiscoveryServiceConfig", "EtcFileConfig", "FilesystemScrubConfig", "FilesystemTrimConfig", "HTTPProbeConfig",
			"ImageCacheConfig", "KernelModuleConfig", "KubeAPIServerCAConfig", "KubeAPIServerConfig", "KubeAdmissionControlConfig",
			"KubeAggregatorCAConfig", "KubeAuditPolicyConfig", "KubeAuthenticationConfig", "KubeAuthorizerConfig", "KubeClusterConfig",
			"KubeControllerManagerConfig", "KubeCoreDNSConfig", "KubeCredentialProviderConfig", "KubeEtcdEncryptionConfig",
			"KubeExternalManifestConfig", "KubeFlannelCNIConfig", "KubeInlineManifestConfig", "KubeNetworkConfig", "KubeNodeConfig",
			"KubePrismConfig", "KubeProxyConfig", "KubeSchedulerConfig", "KubeServiceAccountConfig", "KubeStaticPodConfig",
			"KubeTalosAPIAccessConfig", "KubeletConfig", "LVMLogicalVolumeConfig", "LVMVolumeGroupConfig", "RAIDArrayConfig",
			"SecurityProfileConfig", "SysctlConfig", "SysfsConfig", "UdevRulesConfig", "UnattendedInstallConfig", "VethConfig",
		},
	},
}
