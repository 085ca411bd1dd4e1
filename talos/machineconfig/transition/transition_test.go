package transition

import (
	"cmp"
	"os"
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/meaning"
)

func settings(t *testing.T, patch string) meaning.Settings {
	t.Helper()
	provider, err := configloader.NewFromBytes([]byte("{version: v1alpha1, machine: {type: controlplane}, cluster: {network: {dnsDomain: cluster.local}}}"))
	require.NoError(t, err)
	if patch != "" {
		loaded, err := configloader.NewFromBytes([]byte(patch))
		require.NoError(t, err)
		provider, err = configpatcher.StrategicMerge(provider, configpatcher.NewStrategicMergePatch(loaded))
		require.NoError(t, err)
	}
	return meaning.Of(provider)
}

func typed(kind, fields string) string {
	return "{apiVersion: v1alpha1, kind: " + kind + ", " + fields + "}"
}

func ephemeral(keys ...string) string {
	return typed("VolumeConfig", "name: EPHEMERAL, mount: {secure: false}, encryption: {provider: luks2, keys: ["+strings.Join(keys, ", ")+"]}")
}

func TestFind(t *testing.T) {
	const (
		nodeID, tpm = "{slot: 0, nodeID: {}}", "{slot: 1, tpm: {}}"
		oldKeys     = "machine: {systemDiskEncryption: {ephemeral: {provider: luks2, keys: [" + nodeID + "]}}}"
	)
	network := func(fields string) string { return "cluster: {network: {" + fields + "}}" }
	controllers := func(args string) string { return "cluster: {controllerManager: {extraArgs: {" + args + "}}}" }
	data := func(fields string) string { return typed("UserVolumeConfig", "name: data, "+fields) }
	static := func(phrase string) string {
		return data("encryption: {provider: luks2, keys: [{slot: 0, static: {passphrase: " + phrase + "}}]}")
	}
	found := map[string]bool{}
	for _, tt := range []struct{ from, to, want string }{
		{ephemeral(nodeID), ephemeral(tpm), "encryption-keys"},
		{oldKeys, ephemeral(tpm), "encryption-keys"},
		{ephemeral(nodeID), ephemeral("{slot: 1, nodeID: {}}"), "encryption-keys"},
		{ephemeral(nodeID), ephemeral("{slot: 0, nodeID: {}, lockToState: true}"), "encryption-keys"},
		{static("canary-1"), static("canary-2"), "encryption-keys"},
		{oldKeys, ephemeral(nodeID), ""},
		{ephemeral(nodeID), ephemeral(nodeID, tpm), ""},
		{ephemeral(nodeID, tpm), ephemeral(tpm), ""},
		{ephemeral(tpm), ephemeral("{slot: 1, tpm: {options: {pcrs: [0]}}}"), ""},
		{"", static("canary-1"), ""},

		{"", network("podSubnets: [10.200.0.0/16]"), "pod-network"},
		{"", network("podSubnets: [10.244.0.0/17]"), "pod-network"},
		{network("podSubnets: [10.244.0.0/16, 'fd00::/56']"), "", "pod-network"},
		{"", network("podSubnets: [10.244.0.0/15]"), ""},
		{"", network("podSubnets: [10.244.0.0/16, 'fd00::/56']"), "pod-network"},
		{network("cni: {name: none}"), network("cni: {name: none}, podSubnets: [10.244.0.0/16, 'fd00::/56']"), ""},
		{"", controllers("cluster-cidr: 10.200.0.0/16"), "pod-network"},
		{"", controllers("cluster-cidr: 10.244.0.0/16"), ""},
		{"", controllers("node-cidr-mask-size: '23'"), "node-mask"},
		{controllers("node-cidr-mask-size: '23'"), controllers("node-cidr-mask-size-ipv4: '23'"), ""},
		{"", network("serviceSubnets: [10.112.0.0/16]"), "service-network"},
		{"", network("serviceSubnets: ['fd00::/112', 10.96.0.0/12]"), "service-network"},
		{"", network("dnsDomain: example.test"), "dns-domain"},
		{typed("KubeNetworkConfig", "nodeCIDRMaskSizeIPv4: 24"), typed("KubeNetworkConfig", "nodeCIDRMaskSizeIPv4: 23"), "node-mask"},

		{"", typed("SecurityProfileConfig", "workloadIsolation: true"), "workload-isolation"},
		{"", typed("NetworkLinkIngressConfig", "name: eth0"), "link-ingress"},
		{"", typed("SecurityProfileConfig", "workloadIsolation: false"), ""},
		{"", typed("VolumeConfig", "name: EPHEMERAL, mount: {secure: true}"), "secure-mount"},
		{"", typed("VolumeConfig", "name: EPHEMERAL"), "secure-mount"},
		{"", "machine: {install: {image: 'example.com/installer:v1.13.6'}}\n---\n" + typed("VolumeConfig", "name: EPHEMERAL"), ""},
		{data("filesystem: {type: xfs}"), data("filesystem: {type: ext4}"), "volume-format"},
		{data("filesystem: {type: xfs}"), static("canary-1"), "volume-format"},
		{data("filesystem: {type: xfs}"), data("volumeType: partition"), ""},
		{"", typed("VolumeConfig", "name: ETCD, provisioning: {maxSize: 8GiB}"), "volume-backing"},
		{typed("VolumeConfig", "name: ETCD, provisioning: {minSize: 4GiB}"), typed("VolumeConfig", "name: ETCD, provisioning: {minSize: 8GiB}"), "etcd-partition-size"},
		{typed("VolumeConfig", "name: ETCD, provisioning: {minSize: 8GiB}"), typed("VolumeConfig", "name: ETCD, provisioning: {minSize: 4GiB}"), ""},
		{typed("RAIDArrayConfig", "name: md, level: raid1, metadata: '1.0'"), typed("RAIDArrayConfig", "name: md, level: raid1, metadata: '1.2'"), "disk-array"},
		{typed("LVMLogicalVolumeConfig", "name: lv, type: linear"), typed("LVMLogicalVolumeConfig", "name: lv, type: raid1"), "disk-array"},
		{"", typed("LinkConfig", "name: eth0, mtu: 9000"), "default-dhcp"},
		{"", typed("LinkConfig", "name: eth0, addresses: [{address: 10.0.0.2/24}]"), ""},
		{"", typed("LinkConfig", "name: eth1, addresses: [{address: 10.9.0.2/24}]"), "default-dhcp"},
		{"", typed("LinkConfig", "name: lo, addresses: [{address: 10.0.0.22/32}]"), "default-dhcp"},
		{"", typed("LinkConfig", "name: eth0, mtu: 9000") + "\n---\n" + typed("DHCPv4Config", "name: eth0"), ""},
		{"cluster: {apiServer: {extraArgs: {service-account-issuer: old}}}", "cluster: {apiServer: {extraArgs: {service-account-issuer: new}}}", "service-account-issuer"},
		{network("cni: {name: none}"), "", "second-cni"},
		{"", network("cni: {name: none}"), ""},
		{"machine: {features: {kubePrism: {enabled: true, port: 7445}}}", "", "kubeprism"},
		{"machine: {features: {kubePrism: {enabled: true, port: 7445}}}", typed("KubePrismConfig", "port: 7445"), ""},
		{"machine: {network: {kubespan: {enabled: true}}}", "", "kubespan"},
		{"", "cluster: {controlPlane: {localAPIServerPort: 7443}}", "api-port"},
		{"", typed("KubeAPIServerConfig", "apiPort: 6443") + "\n---\n" + typed("KubeAuthorizerConfig", "name: rbac, type: RBAC"), "authorizers"},
	} {
		var names []string
		for _, danger := range Find(settings(t, tt.from), settings(t, tt.to)) {
			if !danger.Harms("10.0.0.2", settings(t, tt.to)) {
				continue
			}
			names, found[danger.Name] = append(names, danger.Name), true
			require.NotContains(t, danger.Message, "canary")
		}
		if strings.Join(names, " ") != tt.want {
			t.Errorf("from %s to %s: got %q, want %q", tt.from, tt.to, names, tt.want)
		}
	}
	manual, err := os.ReadFile("../../../docs/changes.md")
	require.NoError(t, err)
	for _, row := range table {
		require.True(t, found[row.name], "no case finds %s", row.name)
		require.True(t, strings.Contains(string(manual), "`"+row.name+"`"), "the manual lacks %s", row.name)
	}
}

func TestRefusal(t *testing.T) {
	before, after := settings(t, ""), settings(t, "cluster: {network: {podSubnets: [10.200.0.0/16], dnsDomain: example.test}}")
	for allowed, want := range map[string]string{"": ": pod-network'", "pod": ": pod-network'", "pod-network": ": dns-domain'"} {
		cluster := &schema.TalosCluster{Metadata: schema.ObjectMeta{Annotations: map[string]string{schema.AnnotationAllowChange: allowed}}}
		require.Contains(t, cmp.Or(Refusals(cluster, before, after)), want)
		cluster.Metadata.Annotations[schema.AnnotationAllowChange] = "dns-domain, pod-network"
		require.Empty(t, cmp.Or(Refusals(cluster, before, after)))
	}
	require.Empty(t, cmp.Or(Refusals(&schema.TalosCluster{}, before, settings(t, typed("SecurityProfileConfig", "workloadIsolation: true")))))
}
