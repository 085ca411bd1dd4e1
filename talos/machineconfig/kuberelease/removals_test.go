package kuberelease

import (
	"fmt"
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// An update of the machinery fails this test until the table has its Kubernetes versions.
func TestTable_CoversSupportedVersions(t *testing.T) {
	supported := 0
	for minor := range 100 {
		version := fmt.Sprintf("v1.%d.0", minor)
		if talosrelease.CheckKubernetes(talosrelease.Oldest+".0", version) == nil || talosrelease.CheckKubernetes(talosrelease.Newest+".0", version) == nil {
			require.True(t, Known(version), "add %s as docs/dev/new-release.md describes", version)
			supported++
		}
	}
	require.NotZero(t, supported)
	var first int
	_, err := fmt.Sscanf(releases[0].name, "v1.%d", &first)
	require.NoError(t, err)
	for n, r := range releases {
		require.Equal(t, fmt.Sprintf("v1.%d", first+n), r.name)
	}
}

func TestRemovals(t *testing.T) {
	const (
		controlPlane = "version: v1alpha1\nmachine: {type: controlplane}\n"
		document     = controlPlane + "cluster: {}\n---\napiVersion: v1alpha1\nkind: "
	)
	server := func(args string) string { return controlPlane + "cluster: {apiServer: {extraArgs: {" + args + "}}}" }
	worker := func(settings string) string {
		return "version: v1alpha1\ncluster: {apiServer: {extraArgs: {cloud-config: a}}}\nmachine: {type: worker, kubelet: {" + settings + "}}"
	}
	for name, test := range map[string]struct{ config, version, want string }{
		"removed gates": {server("feature-gates: 'UserNamespacesPodSecurityStandards=true, kube:StrictCostEnforcementForWebhooks = true'"), "v1.35.4",
			"kube-apiserver feature gate StrictCostEnforcementForWebhooks v1.35; kube-apiserver feature gate UserNamespacesPodSecurityStandards v1.35"},
		"not removed yet":     {server("feature-gates: UserNamespacesPodSecurityStandards=true"), "v1.34.9", ""},
		"prerelease":          {server("feature-gates: HonorPVReclaimPolicy=true"), "v1.36.0-rc.1", "kube-apiserver feature gate HonorPVReclaimPolicy v1.36"},
		"gate that is new":    {server("feature-gates: UserNamespacesHostNetworkSupport=true"), "v1.35.0", ""},
		"locked on":           {server("feature-gates: [NodeSwap=False, ImageVolume=true]"), "v1.36.0", "kube-apiserver feature gate value NodeSwap=false v1.34"},
		"locked off":          {server("feature-gates: GitRepoVolumeDriver=1"), "v1.36.0", "kube-apiserver feature gate value GitRepoVolumeDriver=true v1.36"},
		"locked and removed":  {server("feature-gates: SidecarContainers=false"), "v1.37.0", "kube-apiserver feature gate SidecarContainers v1.37"},
		"emulated version":    {server("feature-gates: NodeSwap=false, emulated-version: '1.33'"), "v1.34.0", ""},
		"disabled plugin":     {server("disable-admission-plugins: 'Priority,PersistentVolumeLabel'"), "v1.31.0", "kube-apiserver admission plugin PersistentVolumeLabel v1.31"},
		"another's flag":      {worker("extraArgs: {cloud-provider: external}"), "v1.37.0", ""},
		"underscores":         {worker("extraArgs: {boot_id_file: a, housekeeping_interval: 1s}"), "v1.37.0", "kubelet flag --boot-id-file v1.37"},
		"kubelet config":      {worker("extraConfig: {featureGates: {NodeSwap: false}}"), "v1.34.0", "kubelet feature gate value NodeSwap=false v1.34"},
		"disabled scheduler":  {controlPlane + "cluster: {}\n---\napiVersion: v1alpha1\nkind: KubeSchedulerConfig\nenabled: false\nextraArgs: {feature-gates: KMSv2=true}", "v1.37.0", ""},
		"scheduler document":  {document + "KubeSchedulerConfig\nextraArgs: {feature-gates: KMSv2=true}", "v1.37.0", "kube-scheduler feature gate KMSv2 v1.32"},
		"controller document": {document + "KubeControllerManagerConfig\nextraArgs: {volume-host-cidr-denylist: a}", "v1.37.0", "kube-controller-manager flag --volume-host-cidr-denylist v1.31"},
		"kubelet document":    {document + "KubeletConfig\nconfig: {featureGates: {MemoryManager: true}}", "v1.37.0", "kubelet feature gate MemoryManager v1.36"},
		"proxy document":      {document + "KubeProxyConfig\nconfig: {featureGates: {TopologyAwareHints: true}}", "v1.37.0", "kube-proxy feature gate TopologyAwareHints v1.36"},
	} {
		t.Run(name, func(t *testing.T) {
			provider, err := configloader.NewFromBytes([]byte(test.config))
			require.NoError(t, err)
			var got []string
			for _, c := range Components(provider) {
				for _, r := range c.Removals(test.version) {
					got = append(got, c.Name+" "+r.Setting+" "+r.Since)
				}
			}
			require.Equal(t, test.want, strings.Join(got, "; "))
		})
	}
}
