package kuberelease

// release lists what a Kubernetes minor version refuses and the one before it accepts. Each string
// holds names separated by white space.
type release struct {
	name string
	// gates and plugins are the removed feature gates and admission plugins.
	gates, plugins string
	// lockedOn and lockedOff are the feature gates that can no longer have the other value.
	lockedOn, lockedOff string
	// flags are the removed flags by component.
	flags map[string]string
}

// releases has no gaps, and the first row also has the gates that were locked earlier.
// docs/dev/new-release.md describes how to derive a row from Kubernetes's source.
var releases = []release{
	{
		name: "v1.29",
		gates: `CSIMigrationvSphere CronJobTimeZone DownwardAPIHugePages GRPCContainerProbe JobMutableNodeSchedulingDirectives
			JobTrackingWithFinalizers LegacyServiceAccountTokenNoAutoGeneration MultiCIDRRangeAllocator OpenAPIV3
			ProbeTerminationGracePeriod RetroactiveDefaultStorageClass SeccompDefault TopologyManager`,
		lockedOn: `APIListChunking APIPriorityAndFairness APISelfSubjectReview CPUManager CSIMigrationAzureFile CSINodeExpandSecret
			CustomResourceValidationExpressions EfficientWatchResumption ExpandedDNSConfig IPTablesOwnershipCleanup JobReadyPods KMSv2
			KMSv2KDF KubeletPodResources KubeletPodResourcesGetAllocatable LegacyServiceAccountTokenTracking MinimizeIPTablesRestore
			NodeOutOfServiceVolumeDetach ProxyTerminatingEndpoints ReadWriteOncePod RemainingItemCount RemoveSelfLink ServerSideApply
			ServerSideFieldValidation ServiceNodePortStaticSubrange WatchBookmark`,
		lockedOff: `ExperimentalHostUserNamespaceDefaulting`,
	},
	{
		name: "v1.30",
		gates: `APISelfSubjectReview CSIMigrationAzureFile ExpandedDNSConfig ExperimentalHostUserNamespaceDefaulting
			IPTablesOwnershipCleanup KubeletPodResources KubeletPodResourcesGetAllocatable LegacyServiceAccountTokenTracking
			MinimizeIPTablesRestore ProxyTerminatingEndpoints RemoveSelfLink SecurityContextDeny`,
		plugins: `SecurityContextDeny`,
		lockedOn: `AdmissionWebhookMatchConditions AggregatedDiscoveryEndpoint CloudDualStackNodeIPs ConsistentHTTPGetHandlers
			HPAContainerMetrics LegacyServiceAccountTokenCleanUp MinDomainsInPodTopologySpread NewVolumeManagerReconstruction PodHostIPs
			PodSchedulingReadiness StableLoadBalancerNodeSet ValidatingAdmissionPolicy ZeroLimitedNominalConcurrencyShares`,
		flags: map[string]string{kubelet: `azure-container-registry-config`},
	},
	{
		name: "v1.31",
		gates: `APIPriorityAndFairness CSIMigrationRBD CSINodeExpandSecret ConsistentHTTPGetHandlers CustomResourceValidationExpressions
			DefaultHostNetworkHostPortsInPodTemplates InTreePluginAWSUnregister InTreePluginAzureDiskUnregister
			InTreePluginAzureFileUnregister InTreePluginGCEUnregister InTreePluginOpenStackUnregister InTreePluginRBDUnregister
			InTreePluginvSphereUnregister JobReadyPods ReadWriteOncePod ServiceNodePortStaticSubrange SkipReadOnlyValidationGCE`,
		plugins: `PersistentVolumeLabel`,
		lockedOn: `AppArmor AppArmorFields DevicePluginCDIDevices DisableCloudProviders DisableKubeletCloudCredentialProviders
			ElasticIndexedJob JobPodFailurePolicy KubeProxyDrainingTerminatingNodes LogarithmicScaleDown PDBUnhealthyPodEvictionPolicy
			PersistentVolumeLastPhaseTransitionTime PodDisruptionConditions StatefulSetStartOrdinal`,
		flags: map[string]string{
			apiServer: `cloud-provider-gce-l7lb-src-cidrs cloud-provider-gce-lb-src-cidrs`,
			controllerManager: `cloud-provider-gce-lb-src-cidrs horizontal-pod-autoscaler-downscale-delay
				horizontal-pod-autoscaler-upscale-delay volume-host-allow-local-loopback volume-host-cidr-denylist`,
			kubelet: `iptables-drop-bit iptables-masquerade-bit keep-terminated-pod-volumes`,
			proxy:   `proxy-port-range`,
		},
	},
	{
		name: "v1.32",
		gates: `CloudDualStackNodeIPs DRAControlPlaneController HPAContainerMetrics KMSv2 KMSv2KDF LegacyServiceAccountTokenCleanUp
			MinDomainsInPodTopologySpread NewVolumeManagerReconstruction NodeOutOfServiceVolumeDetach PodHostIPs ServerSideApply
			ServerSideFieldValidation StableLoadBalancerNodeSet ValidatingAdmissionPolicy ZeroLimitedNominalConcurrencyShares`,
		lockedOn: `ComponentSLIs CronJobsScheduledAnnotation CustomResourceFieldSelectors LoadBalancerIPMode MemoryManager PodIndexLabel
			RetryGenerateName ServiceAccountTokenJTI ServiceAccountTokenNodeBindingValidation ServiceAccountTokenPodNodeInfo
			SizeMemoryBackedVolumes StatefulSetAutoDeletePVC StrictCostEnforcementForVAP StrictCostEnforcementForWebhooks
			StructuredAuthorizationConfiguration`,
		lockedOff: `AllowServiceLBStatusOnNonLB`,
	},
	{
		name: "v1.33",
		gates: `APIListChunking AdmissionWebhookMatchConditions AggregatedDiscoveryEndpoint AppArmor AppArmorFields CPUManager
			DisableCloudProviders DisableKubeletCloudCredentialProviders EfficientWatchResumption JobPodFailurePolicy
			KubeProxyDrainingTerminatingNodes PDBUnhealthyPodEvictionPolicy PersistentVolumeLastPhaseTransitionTime RemainingItemCount
			VolumeCapacityPriority WatchBookmark`,
		lockedOn: `AnyVolumeDataSource BtreeWatchCache CPUManagerPolicyOptions CRDValidationRatcheting CSIMigrationPortworx
			HonorPVReclaimPolicy JobBackoffLimitPerIndex JobSuccessPolicy MatchLabelKeysInPodAffinity NFTablesProxyMode
			NodeInclusionPolicyInPodTopologySpread RecursiveReadOnlyMounts ServiceAccountTokenNodeBinding ServiceTrafficDistribution
			SidecarContainers TopologyAwareHints`,
		lockedOff: `WatchFromStorageWithoutResourceVersion`,
		flags:     map[string]string{apiServer: `cloud-config cloud-provider`},
	},
	{
		name:  "v1.34",
		gates: `DevicePluginCDIDevices ElasticIndexedJob LegacySidecarContainers PodDisruptionConditions StatefulSetStartOrdinal`,
		lockedOn: `APIServerTracing AnonymousAuthConfigurableEndpoints AuthorizeNodeWithSelectors AuthorizeWithSelectors
			ConsistentListFromCache JobPodReplacementPolicy KubeletCgroupDriverFromCRI KubeletTracing MultiCIDRServiceAllocator NodeSwap
			OrderedNamespaceDeletion PodLifecycleSleepAction PodLifecycleSleepActionAllowZero ProbeHostPodSecurityStandards
			RecoverVolumeExpansionFailure RelaxedDNSSearchValidation RelaxedEnvironmentVariableValidation ResilientWatchCacheInitialization
			SchedulerQueueingHints SeparateTaintEvictionController StreamingCollectionEncodingToJSON StreamingCollectionEncodingToProtobuf
			StructuredAuthenticationConfiguration WinDSR WinOverlay`,
		flags: map[string]string{kubelet: `cloud-config register-schedulable`},
	},
	{
		name: "v1.35",
		gates: `AllowServiceLBStatusOnNonLB ComponentSLIs CronJobsScheduledAnnotation LoadBalancerIPMode PodIndexLabel
			ProbeHostPodSecurityStandards SizeMemoryBackedVolumes StatefulSetAutoDeletePVC StrictCostEnforcementForVAP
			StrictCostEnforcementForWebhooks UserNamespacesPodSecurityStandards`,
		lockedOn: `AggregatedDiscoveryRemoveBetaType DisableAllocatorDualWrite DynamicResourceAllocation ExecProbeTimeout ImageMaximumGCAge
			InPlacePodVerticalScaling JobManagedBy PodObservedGenerationTracking PreferSameTrafficDistribution SupplementalGroupsPolicy
			SystemdWatchdog`,
		lockedOff: `AllowOverwriteTerminationGracePeriodSeconds`,
		flags:     map[string]string{kubelet: `pod-infra-container-image`},
	},
	{
		name: "v1.36",
		gates: `CSIMigrationPortworx HonorPVReclaimPolicy InPlacePodVerticalScalingAllocatedStatus InTreePluginPortworxUnregister
			MemoryManager ServiceTrafficDistribution StructuredAuthorizationConfiguration TopologyAwareHints
			WatchFromStorageWithoutResourceVersion`,
		lockedOn: `CSIServiceAccountTokenSecrets DRAAdminAccess DeclarativeValidation DisableNodeKubeProxyVersion
			ExternalServiceAccountTokenSigner ImageVolume InOrderInformers KubeletFineGrainedAuthz KubeletPSI
			KubeletPodResourcesDynamicResources KubeletPodResourcesGet MutableCSINodeAllocatableCount NodeLogQuery ProcMountType
			SELinuxChangePolicy SELinuxMountReadWriteOncePod TopologyManagerPolicyOptions UserNamespacesSupport VolumeAttributesClass`,
		lockedOff: `GitRepoVolumeDriver SeparateCacheWatchRPC`,
	},
	{
		name: "v1.37",
		gates: `APIServerTracing AnonymousAuthConfigurableEndpoints AnyVolumeDataSource AuthorizeNodeWithSelectors AuthorizeWithSelectors
			BtreeWatchCache ConsistentListFromCache GangScheduling JobBackoffLimitPerIndex JobPodReplacementPolicy JobSuccessPolicy
			LogarithmicScaleDown OrderedNamespaceDeletion PodLifecycleSleepAction PodLifecycleSleepActionAllowZero
			PreventStaticPodAPIReferences RelaxedDNSSearchValidation ResilientWatchCacheInitialization RetryGenerateName
			SchedulerQueueingHints SidecarContainers StreamingCollectionEncodingToJSON StreamingCollectionEncodingToProtobuf
			StructuredAuthenticationConfiguration WorkloadAwarePreemption`,
		plugins: `JobValidation PodGroupWorkloadExists`,
		lockedOn: `DRAExtendedResource DRAPrioritizedList DRAResourceClaimDeviceStatus DisableCPUQuotaWithExclusiveCPUs
			HPAConfigurableTolerance HostnameOverride InPlacePodVerticalScalingInitContainers NodeDeclaredFeatures PLEGOnDemandRelist
			PodReadyToStartContainersCondition RelaxedServiceNameValidation WatchCacheInitializationPostStartHook`,
		lockedOff: `DeclarativeValidationTakeover`,
		flags: map[string]string{
			kubelet: `application-metrics-count-limit boot-id-file container-hints containerd containerd-namespace enable-load-reader
				event-storage-age-limit event-storage-event-limit global-housekeeping-interval log-cadvisor-usage machine-id-file
				storage-driver-buffer-duration storage-driver-db storage-driver-host storage-driver-password storage-driver-secure
				storage-driver-table storage-driver-user`,
			proxy: `boot-id-file machine-id-file`,
		},
	},
	{
		name: "v1.38",
		gates: `AggregatedDiscoveryRemoveBetaType AllowOverwriteTerminationGracePeriodSeconds CRDValidationRatcheting
			CustomResourceFieldSelectors DisableAllocatorDualWrite DynamicResourceAllocation ExecProbeTimeout
			InPlacePodVerticalScaling JobManagedBy KubeletTracing MatchLabelKeysInPodAffinity MultiCIDRServiceAllocator
			NFTablesProxyMode NodeSwap PodGroupPreemptionPolicy PodSchedulingReadiness PreferSameTrafficDistribution
			RecoverVolumeExpansionFailure RecursiveReadOnlyMounts RelaxedEnvironmentVariableValidation
			SeparateTaintEvictionController ServiceAccountTokenJTI ServiceAccountTokenNodeBinding
			ServiceAccountTokenNodeBindingValidation ServiceAccountTokenPodNodeInfo SupplementalGroupsPolicy SystemdWatchdog
			WinDSR WinOverlay WindowsHostNetwork`,
		lockedOn: `AuthorizePodWebsocketUpgradeCreatePermission DRADeviceBindingConditions DRADeviceTaintRules DRADeviceTaints
			DRAPartitionableDevices ExtendWebSocketsToKubelet HPAGeneration InPlacePodLevelResourcesVerticalScaling
			PodCertificateRequest PodLevelResources PodLevelResourcesFixDefaulting PodLevelResourcesFixKubeletQOSClass
			PortForwardWebsockets StrictIPCIDRValidation TranslateStreamCloseWebsocketRequests WatchList WatchListClient`,
	},
}
