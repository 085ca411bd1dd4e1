package render

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
)

func clusterOn115(contract string) *schema.TalosCluster {
	cluster := clusterOn114(contract)
	cluster.Spec.TalosVersion = "v1.15.0"
	return cluster
}

func TestRender_Contract115(t *testing.T) {
	machine := testMachine("cp-1")
	c := renderMachine(t, clusterOn115("v1.15"), machine, withDocument(machine, "EtcdMemberConfig\nimage: example.com/etcd:v3.7.5")).Config
	require.Equal(t, testBundle().Secrets().Certs.Etcd, c.EtcdCAConfig().IssuingCA())
	require.Equal(t, "example.com/etcd:v3.7.5", ImagesOf(c).Etcd)

	for _, test := range []struct {
		cluster        *schema.TalosCluster
		document, want string
	}{
		{clusterOn115("v1.15"), "EtcdCAConfig\nacceptedCAs: []", "EtcdCAConfig comes from the secrets bundle"},
		{clusterOn115("v1.15"), "EtcdMemberConfig\n$patch: delete", "Talos would stop etcd"},
		{clusterOn115("v1.15"), "FutureConfig\na: b", `unknown Talos document kind "FutureConfig"`},
		{clusterOn115("v1.14"), "EtcdMemberConfig\nextraArgs: {a: b}", "etcd's settings in cluster.etcd"},
		{clusterOn114("v1.14"), "DiskSMARTConfig", "DiskSMARTConfig needs Talos v1.15 or later"},
	} {
		_, err := Render(test.cluster, machine, testBundle(), withDocument(machine, test.document))
		require.ErrorContains(t, err, test.want)
	}
}

func TestRender_AppliesLaterRulesFromTheirVersion(t *testing.T) {
	const webhook = "KubeAuthorizerConfig\ntype: Webhook\n"
	const files = "ExtensionServiceConfig\nname: a\nconfigFiles: "
	const container = "ContainerConfig\nname: a\nimage: example.com/a:1\n"
	for _, document := range []string{
		files + "[{content: a, mountPath: /etc/a/}]",
		files + "[{content: a, mountPath: /a}, {content: b, mountPath: /a/b}]",
		"ExtensionServiceConfig\nname: A.b\nenvironment: [A=b]",
		webhook + "name: a\nwebhook: {connectionInfo: {type: KubeConfigFile}}",
		webhook + "name: a\nwebhook: {timeout: 3s}",
		webhook + "name: A_b\nwebhook: {connectionInfo: {type: InClusterConfig}}",
		"KubeAPIServerConfig\nextraArgs: {authentication-token-webhook-version: v1}",
		"BGPInstanceConfig\nname: a\nlocalASN: 65001\nneighbors: [{address: 192.0.2.1, peerASN: 65000, holdTime: 1s}]",
		"TimeSyncConfig\nntp: {servers: [/dev/ptp0]}",
		"EtcFileConfig\nname: a//b\ncontents: a",
		container + "mounts: [{userVolume: {name: data, destination: /data}}]",
		"KubeletConfig\nconfig: {enforceNodeAllocatable: [pods, system-reserved], systemReservedCgroup: /taloscontainers, systemReserved: {memory: 1Gi}}",
	} {
		machine, older := testMachine("cp-1"), clusterOn114("v1.14")
		older.Spec.TalosVersion = "v1.14.2"
		accepted, err := Render(older, machine, testBundle(), withDocument(machine, document))
		require.NoError(t, err, document)
		require.Len(t, NewlyInvalid(accepted.Config, "v1.14.2", "v1.15.0"), 1, document)
		require.Empty(t, NewlyInvalid(accepted.Config, "v1.14.1", "v1.14.2"), document)
		_, err = Render(clusterOn115("v1.14"), machine, testBundle(), withDocument(machine, document))
		require.ErrorContains(t, err, "the rendered config is not valid", document)
	}
}

func TestRender_SecondPatchKeepsDiskSelector(t *testing.T) {
	const volume = "apiVersion: v1alpha1\nkind: VolumeConfig\nname: EPHEMERAL\n"
	machine := testMachine("cp-1")
	machine.Spec.Patches = []schema.Patch{{File: "a.yaml"}, {File: "b.yaml"}}
	c := renderMachine(t, testCluster(), machine, Options{Read: repository(map[string]string{
		"clusters/prod/machines/a.yaml": volume + "provisioning: {diskSelector: {match: disk.rotational}, minSize: 10GiB}",
		"clusters/prod/machines/b.yaml": volume + "provisioning: {maxSize: 20GiB}",
	})}).Config
	ephemeral, _ := c.Volumes().ByName("EPHEMERAL")
	provisioning := ephemeral.Provisioning()
	require.Equal(t, "disk.rotational", provisioning.DiskSelector().ValueOrZero().String())
	require.EqualValues(t, 10<<30, provisioning.MinSize().ValueOrZero())
	require.EqualValues(t, 20<<30, provisioning.MaxSize().ValueOrZero())
}

func TestSecretsOfTalos115(t *testing.T) {
	const secret = "Zq8vLw2xTr5b"
	const kubeconfig = "kubeconfig: |\n  {apiVersion: v1, kind: Config, current-context: a, clusters: [{name: a, cluster: {server: 'https://a'}}],\n" +
		"  users: [{name: a, user: {token: " + secret + "}}], contexts: [{name: a, context: {cluster: a, user: a}}]}"
	for _, document := range []string{
		"KubeAuthenticationWebhookConfig\n" + kubeconfig,
		"KubeAuthorizerConfig\nname: a\ntype: Webhook\nwebhook: {timeout: 3s}\n" + kubeconfig,
		"BGPInstanceConfig\nname: a\nlocalASN: 65001\nneighbors: [{address: 192.0.2.1, peerASN: 65000, authPassword: " + secret + "}]",
		"InlineDataVolumeConfig\nname: a\nsecret: true\nfiles: {" + secret + ": {contents: " + secret + "}}",
		"KubeCredentialProviderConfig\nconfiguration: {kind: CredentialProviderConfig}\nconfigFiles: [{name: a, content: " + secret + "}]",
	} {
		machine, cluster := testMachine("cp-1"), clusterOn115("v1.15")
		without := renderMachine(t, cluster, machine, Options{})
		options := withDocument(machine, document)
		with := renderMachine(t, cluster, machine, options)
		for _, sides := range [][2]*Rendered{{without, with}, {with, without}} {
			diff, err := Diff(sides[0].Config, sides[1])
			require.NoError(t, err)
			require.Contains(t, diff, "(hidden", document)
			require.NotContains(t, diff, secret, document)
		}
		require.NotEmpty(t, NewChecker(cluster, testBundle(), options).Lint(machine).Secrets, document)
	}
}
