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
	// fields are those that a version added to an older kind, as "KIND path". A field that a later
	// release lists again was backported.
	fields map[string][]string
	// values are those that a version added to an older field.
	values map[string][]newValue
	// reserved are the flags that Talos starts to refuse in extraArgs, by component, and freed those
	// that it no longer sets.
	reserved, freed map[string]string
	// waiting are the official extensions that start to wait for their ExtensionServiceConfig.
	waiting string
	// noexec are the kinds whose mount.secure starts to include noexec.
	noexec []string
	// defaults are those that change for every machine that runs the release, whatever its contract.
	defaults []Default
}

type imagesSince struct {
	since string
	Images
}

const experimentalEtcd = "experimental-compact-hash-check-enabled experimental-initial-corrupt-check experimental-watch-progress-notify-interval"

// tpmLockSince is the first version whose container runtime waits for every volume with a TPM key.
const tpmLockSince = "v1.14.9"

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
		reserved: map[string]string{
			"kube-apiserver": "authorization-config client-ca-file encryption-provider-config etcd-cafile etcd-certfile etcd-keyfile etcd-servers " +
				"kubelet-client-certificate kubelet-client-key proxy-client-cert-file proxy-client-key-file requestheader-client-ca-file " +
				"service-account-key-file service-account-signing-key-file tls-cert-file tls-private-key-file",
			"kube-controller-manager": "authentication-kubeconfig authorization-kubeconfig cluster-signing-cert-file cluster-signing-key-file " +
				"root-ca-file service-account-private-key-file",
			"kube-scheduler": "authentication-kubeconfig authorization-kubeconfig config kubeconfig",
			"kube-proxy":     "kubeconfig",
			"kubelet":        "bootstrap-kubeconfig cert-dir config container-runtime container-runtime-endpoint kubeconfig",
			"etcd": "auto-tls cert-file client-cert-auth data-dir key-file listen-client-urls listen-peer-urls name peer-auto-tls peer-cert-file " +
				"peer-client-cert-auth peer-key-file peer-trusted-ca-file trusted-ca-file " + experimentalEtcd,
		},
		waiting: "cloudflared lldpd nebula newt nut-client tailscale zerotier",
	},
	{
		name: "v1.12", latest: "v1.12.12", kubernetes: "v1.35.8",
		images: []imagesSince{
			{"v1.12.0", Images{"registry.k8s.io/etcd:v3.6.7", "registry.k8s.io/pause:3.10"}},
			{"v1.12.5", Images{"registry.k8s.io/etcd:v3.6.8", "registry.k8s.io/pause:3.10"}},
			{"v1.12.7", Images{"registry.k8s.io/etcd:v3.6.9", "registry.k8s.io/pause:3.10"}},
			{"v1.12.8", Images{"registry.k8s.io/etcd:v3.6.11", "registry.k8s.io/pause:3.10.1"}},
			{"v1.12.12", Images{"registry.k8s.io/etcd:v3.6.14", "registry.k8s.io/pause:3.10.1"}},
		},
		kinds: []string{
			"BondConfig", "BridgeConfig", "DHCPv4Config", "DHCPv6Config", "DummyLinkConfig", "HCloudVIPConfig", "HostnameConfig",
			"Layer2VIPConfig", "LinkAliasConfig", "LinkConfig", "OOMConfig", "RegistryAuthConfig", "RegistryMirrorConfig",
			"RegistryTLSConfig", "ResolverConfig", "StaticHostConfig", "TimeSyncConfig", "VLANConfig", "WireguardConfig",
		},
		fields: map[string][]string{
			"v1.12.0": {
				"EthernetConfig wakeOnLan", "RawVolumeConfig encryption.keys.tpm.options", "SwapVolumeConfig encryption.keys.tpm.options",
				"UserVolumeConfig encryption.keys.tpm.options", "UserVolumeConfig volumeType", "VolumeConfig encryption.keys.tpm.options",
				"v1alpha1 machine.install.grubUseUKICmdline",
			},
			"v1.12.4": {"v1alpha1 machine.network.kubespan.filters.excludeAdvertisedNetworks"},
			"v1.12.9": {"OOMConfig strictCgroupClassOrdering"},
		},
		waiting: "bird2 netbird",
	},
	{
		name: "v1.13", latest: "v1.13.14", kubernetes: "v1.36.3",
		images: []imagesSince{
			{"v1.13.0", Images{"registry.k8s.io/etcd:v3.6.9", "registry.k8s.io/pause:3.10.1"}},
			{"v1.13.1", Images{"registry.k8s.io/etcd:v3.6.11", "registry.k8s.io/pause:3.10.1"}},
			{"v1.13.4", Images{"registry.k8s.io/etcd:v3.6.12", "registry.k8s.io/pause:3.10.1"}},
			{"v1.13.10", Images{"registry.k8s.io/etcd:v3.6.14", "registry.k8s.io/pause:3.10.1"}},
		},
		kinds: []string{
			"BlackholeRouteConfig", "EnvironmentConfig", "ExternalVolumeConfig", "ImageVerificationConfig", "KubeSpanConfig",
			"RoutingRuleConfig", "TCPProbeConfig", "VRFConfig",
		},
		fields: map[string][]string{
			"v1.13.0": {
				"ExistingVolumeConfig mount.disableAccessTime", "ExistingVolumeConfig mount.secure", "UserVolumeConfig mount", "VolumeConfig mount",
				"v1alpha1 cluster.network.cni.flannel.kubeNetworkPoliciesEnabled",
			},
			"v1.13.4": {"OOMConfig strictCgroupClassOrdering"},
		},
		values: map[string][]newValue{"v1.13.0": {
			{"LinkAliasConfig name", "a pattern", contains("%d")},
			{"v1alpha1 cluster.apiServer.extraArgs", "a list", hasList},
			{"v1alpha1 cluster.controllerManager.extraArgs", "a list", hasList},
			{"v1alpha1 cluster.etcd.extraArgs", "a list", hasList},
			{"v1alpha1 cluster.proxy.extraArgs", "a list", hasList},
			{"v1alpha1 cluster.scheduler.extraArgs", "a list", hasList},
			{"v1alpha1 machine.kubelet.extraArgs", "a list", hasList},
		}},
	},
	{
		name: "v1.14", latest: "v1.14.9", kubernetes: "v1.37.1",
		images: []imagesSince{
			{"v1.14.0", Images{"registry.k8s.io/etcd:3.7.1", "registry.k8s.io/pause:3.10.2"}},
			{"v1.14.3", Images{"registry.k8s.io/etcd:v3.7.2", "registry.k8s.io/pause:3.10.2"}},
			{"v1.14.5", Images{"registry.k8s.io/etcd:v3.7.3", "registry.k8s.io/pause:3.10.2"}},
			{"v1.14.7", Images{"registry.k8s.io/etcd:v3.7.4", "registry.k8s.io/pause:3.10.2"}},
			{"v1.14.9", Images{"registry.k8s.io/etcd:v3.7.5", "registry.k8s.io/pause:3.10.2"}},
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
		fields: map[string][]string{"v1.14.0": {
			"DHCPv4Config ignoreRoutes", "ExistingVolumeConfig scrub", "ExistingVolumeConfig trim", "RawVolumeConfig encryption.allowDiscards",
			"ResolverConfig hostDNS", "ResolverConfig nameservers.protocol", "ResolverConfig nameservers.tlsServerName",
			"SwapVolumeConfig encryption.allowDiscards", "TimeSyncConfig ntp.useNTS", "UserVolumeConfig encryption.allowDiscards",
			"UserVolumeConfig filesystem.xfs", "UserVolumeConfig scrub", "UserVolumeConfig trim", "VolumeConfig encryption.allowDiscards",
			"VolumeConfig filesystem", "VolumeConfig mount.disableAccessTime", "VolumeConfig scrub", "VolumeConfig trim",
		}},
		values: map[string][]newValue{
			"v1.14.0": {{"UserVolumeConfig filesystem.type", "btrfs", contains("btrfs")}},
			"v1.14.8": {{"EtcFileConfig name", "a file under iscsi/ or nvme/", matches(`^(iscsi|nvme)/`)}},
		},
		reserved: map[string]string{
			"kube-apiserver": "tls-min-version",
			// Talos adds a flag for each address family, and kube-controller-manager refuses this one beside them.
			"kube-controller-manager": "node-cidr-mask-size",
			ProxyWithConfigFile:       "config",
			"etcd":                    "feature-gates listen-client-http-urls tls-min-version watch-progress-notify-interval",
		},
		freed:  map[string]string{"etcd": experimentalEtcd},
		noexec: []string{"ExistingVolumeConfig", "ExternalVolumeConfig", "UserVolumeConfig"},
		defaults: []Default{{Name: "nts", Affects: usesDefaultTime,
			Change: "gets the time with NTS unless DHCP or the platform names a time server. That needs TCP port 4460 and unredirected NTP " +
				"to time.cloudflare.com, and etcd and the kubelet wait for it",
			Keep: "set a time server in a patch, even time.cloudflare.com"}},
	},
	{
		name: "v1.15", latest: "v1.15.0", kubernetes: "v1.38.0",
		images: []imagesSince{{"v1.15.0", Images{"registry.k8s.io/etcd:v3.7.5", "registry.k8s.io/pause:3.10.2"}}},
		kinds: []string{
			"CPUPartitionConfig", "CPUScalingConfig", "ContentLibraryConfig", "DiskSMARTConfig", "EtcdCAConfig", "EtcdMemberConfig",
			"InlineDataVolumeConfig", "KubeAuthenticationWebhookConfig", "MacVLANConfig", "NetworkLinkIngressConfig",
			"SeccompProfileConfig", "StaticEndpointsConfig", "StoragePoolConfig", "VXLANConfig", "VirtualMachineConfig",
			"VirtualMachineProfileConfig", "WorkloadResourceConfig",
		},
		fields: map[string][]string{"v1.15.0": {
			"BGPInstanceConfig neighbors.authPassword", "BGPInstanceConfig neighbors.ebgpMultiHop", "BGPInstanceConfig neighbors.gracefulRestart",
			"BondConfig addresses.scope", "BondConfig primary", "BridgeConfig addresses.scope",
			"ContainerConfig dependsOn.network", "ContainerConfig devices", "ContainerConfig lifecycle", "ContainerConfig mounts.volume",
			"ContainerConfig resources.limits.swap", "ContainerConfig security.readOnlyRootFS", "ContainerConfig security.seccompProfile",
			"DummyLinkConfig addresses.scope", "EthernetConfig flowControl", "EthernetConfig selector",
			"ExistingVolumeConfig trim.chunkDelay", "ExistingVolumeConfig trim.chunkSize", "ExistingVolumeConfig trim.minLength",
			"ExternalVolumeConfig mount.nfs",
			"FilesystemTrimConfig chunkDelay", "FilesystemTrimConfig chunkSize", "FilesystemTrimConfig minLength",
			"KmsgLogConfig extraTags", "KubeAuthorizerConfig kubeconfig", "KubeCredentialProviderConfig configFiles",
			"KubeFlannelCNIConfig healthzPort", "KubeFlannelCNIConfig kubeNetworkPoliciesArgs", "KubePrismConfig readinessCheck",
			"KubeSpanConfig filters.peerEndpoints", "LinkConfig addresses.scope", "ResolverConfig hostDNS.logLevel",
			"SecurityProfileConfig ignoreCtrlAltDelete", "SecurityProfileConfig selinuxCategories",
			"UserVolumeConfig mount.group", "UserVolumeConfig mount.mode", "UserVolumeConfig mount.owner",
			"UserVolumeConfig trim.chunkDelay", "UserVolumeConfig trim.chunkSize", "UserVolumeConfig trim.minLength",
			"VLANConfig addresses.scope", "VRFConfig addresses.scope", "VethConfig addresses.scope", "VethConfig peer.addresses.scope",
			"VolumeConfig trim.chunkDelay", "VolumeConfig trim.chunkSize", "VolumeConfig trim.minLength",
			"WireguardConfig addresses.scope", "v1alpha1 machine.features.trustdCheckExtKeyUsage",
		}},
		values: map[string][]newValue{"v1.15.0": {{"UserVolumeConfig volumeType", "tmpfs", contains("tmpfs")}}},
		defaults: []Default{
			{Name: "ipvs", Affects: needsBuiltInIPVS,
				Change: "no longer has IPVS built in, and kube-proxy is set to use it",
				Keep:   "load the kernel modules ip_vs and that of the scheduler, such as ip_vs_rr, on every machine in this commit"},
			{Name: "containerd-config", Affects: hasContainerdServerSection,
				Change: "reads containerd's config as version 4, which ignores the [metrics], [grpc] and [ttrpc] sections and the socket in [debug]",
				Keep:   `move those settings to their plugins in this commit, such as [plugins."io.containerd.server.v1.metrics"]`},
			{Name: "multipath", Affects: hasOldMultipathConfig,
				Change: "comes with a multipathd that ignores its ExtensionServiceConfig, and waits for /etc/multipath.conf",
				Keep:   "add an EtcFileConfig named multipath.conf before the upgrade"},
		},
	},
}
