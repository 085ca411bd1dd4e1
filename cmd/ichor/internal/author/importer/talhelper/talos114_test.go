package talhelper

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestImport_Talos114(t *testing.T) {
	talconfig := strings.Replace(minimal, "v1.13.6", "v1.14.1", 1) + `    nodeLabels: {cluster: '{{ .ClusterConfig.ClusterName }}'}
  - {hostname: w, ipAddress: 10.0.0.12, installDiskSelector: {size: '>= 100GB'}}
cniConfig: {name: none}
controlPlane:
  patches: ['{apiVersion: v1alpha1, kind: KubeProxyConfig, enabled: false}']
patches:
- 'machine: {kubelet: {extraConfig: {maxPods: 200}, nodeIP: {validSubnets: [10.0.0.0/24]}}}'
`
	plain, encrypted, err := run(t, inMemory(t, map[string]string{"talconfig.yaml": talconfig}))
	require.NoError(t, err)
	for _, want := range []string{
		"contract: v1.14", "cni: none", "schedulable: false", "disk: /dev/sda", "cluster: lab", "match: disk.size >= 100000000000u",
		"kind: KubeProxyConfig, enabled: false", "kind: KubeletConfig\nconfig:\n  maxPods: 200", "kind: KubeNodeConfig\nnodeIP:",
		"kind: SecurityProfileConfig\n$patch: delete", // talhelper does not isolate workloads.
	} {
		require.Contains(t, plain, want)
	}
	require.NotContains(t, plain, "does not follow the versions")
	require.NotContains(t, encrypted, "kind:")

	talconfig += "- 'machine: {install: {legacyBIOSSupport: true}, kubelet: {extraMounts: [{destination: /var/a, type: bind, source: /var/a}]}}'"
	plain, _, err = run(t, inMemory(t, map[string]string{"talconfig.yaml": talconfig}))
	require.NoError(t, err)
	for _, want := range []string{"destination: /var/a", "legacyBIOSSupport: true", "machine.kubelet.extraMounts has no equivalent"} {
		require.Contains(t, plain, want)
	}
	require.NotContains(t, plain, "does not follow the versions")
}

func TestImport_Talos115Documents(t *testing.T) {
	talconfig := strings.Replace(minimal, "v1.13.6", "v1.15.0", 1) + `patches:
- '{apiVersion: v1alpha1, kind: DiskSMARTConfig, interval: 2h}'
- '{apiVersion: v1alpha1, kind: EtcdMemberConfig, advertisedSubnets: [10.0.0.0/24]}'
`
	plain, _, err := run(t, inMemory(t, map[string]string{"talconfig.yaml": talconfig}))
	require.NoError(t, err)
	for _, want := range []string{"talosVersion: v1.15.0", "kind: DiskSMARTConfig", "etcd:\n    advertisedSubnets:"} {
		require.Contains(t, plain, want)
	}

	_, _, err = run(t, inMemory(t, map[string]string{"talconfig.yaml": talconfig + "- '{apiVersion: v1alpha1, kind: FutureConfig}'"}))
	require.ErrorContains(t, err, "unknown kind FutureConfig; this Ichor reads configs up to Talos")
}

func TestImport_Talos114WithOlderPatches(t *testing.T) {
	talconfig := strings.Replace(minimal, "v1.13.6", "v1.14.1", 1) + "patches:\n- 'cluster: {proxy: {disabled: true}}'\n"
	plain, _, err := run(t, inMemory(t, map[string]string{"talconfig.yaml": talconfig}))
	require.NoError(t, err)
	require.Regexp(t, "(?s)use the format of Talos v1.13.*contract: v1.13", plain)

	talconfig += "- '{apiVersion: v1alpha1, kind: KubeSchedulerConfig, enabled: false}'"
	_, _, err = run(t, inMemory(t, map[string]string{"talconfig.yaml": talconfig}))
	require.ErrorContains(t, err, "talconfig.yaml:6: the patches mix the formats of Talos v1.13 and v1.14: KubeProxyConfig")
}
