package render

import (
	"fmt"
	"testing"

	"filippo.io/age"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/schema"
)

const mountsPatch = "machine: {kubelet: {extraMounts: [{destination: /var/a, type: bind, source: /var/a}]}}"

// renderPatched renders a control plane at contract v1.14 with the patches 0.yaml, 1.yaml and so on.
func renderPatched(options Options, patches ...string) (*Rendered, error) {
	cluster, files := testCluster(), map[string]string{}
	cluster.Spec.TalosVersion, cluster.Spec.Contract = "v1.14.1", "v1.14"
	for n, text := range patches {
		name := fmt.Sprintf("%d.yaml", n)
		cluster.Spec.Patches.All, files["clusters/prod/"+name] = append(cluster.Spec.Patches.All, schema.Patch{File: name}), text
	}
	options.Read = repository(files)
	return Render(cluster, testMachine("cp-1"), testBundle(), options)
}

func TestRender_ExtraMountsFollowTheKubernetesVersion(t *testing.T) {
	rendered, err := renderPatched(Options{Running: Versions{Kubelet: "v1.36.1"}},
		mountsPatch, "{apiVersion: v1alpha1, kind: KubeletConfig, config: {maxPods: 200}}")
	require.NoError(t, err)
	kubelet := rendered.Config.K8sKubeletConfig()
	require.Equal(t, "/var/a", kubelet.ExtraMounts()[0].Source)
	require.Equal(t, map[string]any{"maxPods": 200}, kubelet.ExtraConfig())
	require.True(t, kubelet.DefaultRuntimeSeccompProfileEnabled() && kubelet.DisableManifestsDirectory())
	require.Equal(t, "ghcr.io/siderolabs/kubelet:v1.36.1", kubelet.Image())
	require.Equal(t, "ghcr.io/siderolabs/kubelet:v1.36.2", rendered.Desired.Kubelet)
}

func TestRender_KeptSectionHidesEncryptedValues(t *testing.T) {
	identity, err := age.GenerateX25519Identity()
	require.NoError(t, err)
	identities, err := sealed.ParseIdentities("key", []byte(identity.String()))
	require.NoError(t, err)
	// The value is too short to be hidden by anything but its path.
	encrypted, err := sealed.Seal([]sealed.Recipient{{Recipient: identity.Recipient()}}, []byte("{apiVersion: v1alpha1, kind: KubeletConfig, extraArgs: {pin: x-9}}"))
	require.NoError(t, err)
	rendered, err := renderPatched(Options{Identities: identities}, mountsPatch, string(encrypted))
	require.NoError(t, err)
	text, err := rendered.Redacted()
	require.NoError(t, err)
	require.Contains(t, text, "pin: (hidden")
}

func TestRender_ExplainsOldStylePatches(t *testing.T) {
	const remedy = "; run 'ichor migrate prod' to convert the patches"
	for want, patches := range map[string][]string{
		"1.yaml:3:5: cp-1: at contract v1.14, cluster.apiServer.extraArgs moved to KubeAPIServerConfig.extraArgs" + remedy: {
			mountsPatch, "cluster:\n  apiServer:\n    extraArgs: {event-ttl: 2h}"},
		"1.yaml:1:21: cp-1: at contract v1.14, machine.kubelet.extraConfig moved to KubeletConfig.config" + remedy: {
			mountsPatch, "machine: {kubelet: {extraConfig: {maxPods: 200}}}"},
		"cluster.network.cni.name moved to KubeFlannelCNIConfig" + remedy: {"cluster: {network: {cni: {name: none}}}"},
		"machine.nodeLabels moved to KubeNodeConfig.labels" + remedy:      {"machine: {nodeLabels: {a: {$patch: delete}}}"},
		"cluster.apiServer.admissionControl moved to KubeAdmissionControlConfig/PodSecurity" + remedy: {
			"cluster: {apiServer: {admissionControl: {$patch: delete}}}"},
		"1.yaml:1:47: cp-1: KubeProxyConfig.config cannot be combined with a patch of cluster.proxy; remove one of them": {
			"cluster: {proxy: {extraArgs: {v: '2'}}}", "{apiVersion: v1alpha1, kind: KubeProxyConfig, config: {oomScoreAdj: 1}}"},
		"KubeAuthenticationConfig.configuration cannot be combined with a patch of cluster.apiServer": {
			"cluster: {apiServer: {extraArgs: {oidc-client-id: a}}}", "{apiVersion: v1alpha1, kind: KubeAuthenticationConfig, configuration: {jwt: [{}]}}"},
	} {
		_, err := renderPatched(Options{}, patches...)
		require.ErrorContains(t, err, want)
	}
}

func TestDiff_HidesAnEncryptedValueInItsOldForm(t *testing.T) {
	identity, err := age.GenerateX25519Identity()
	require.NoError(t, err)
	identities, err := sealed.ParseIdentities("key", []byte(identity.String()))
	require.NoError(t, err)
	encrypted, err := sealed.Seal([]sealed.Recipient{{Recipient: identity.Recipient()}}, []byte("{apiVersion: v1alpha1, kind: KubeletConfig, extraArgs: {pin: x-9}}"))
	require.NoError(t, err)
	wanted, err := renderPatched(Options{Identities: identities}, string(encrypted))
	require.NoError(t, err)
	active, err := configloader.NewFromBytes([]byte("{version: v1alpha1, machine: {kubelet: {extraArgs: {pin: x-9}}}, cluster: {}}"))
	require.NoError(t, err)
	diff, err := Diff(active, wanted)
	require.NoError(t, err)
	require.Contains(t, diff, "pin: (hidden")
	require.NotContains(t, diff, "x-9")
}
