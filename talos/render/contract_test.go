package render

import (
	"bytes"
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/secret/cleartext"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

func clusterOn114(contract string) *schema.TalosCluster {
	cluster := testCluster()
	cluster.Spec.TalosVersion, cluster.Spec.Contract = "v1.14.3", contract
	return cluster
}

// withDocument patches a machine with one typed document.
func withDocument(machine *schema.TalosMachine, document string) Options {
	machine.Spec.Patches = []schema.Patch{{File: "p.yaml"}}
	return Options{Read: repository(map[string]string{"clusters/prod/machines/p.yaml": "apiVersion: v1alpha1\nkind: " + document})}
}

func TestRender_Contract114(t *testing.T) {
	cluster, machine := clusterOn114("v1.14"), testMachine("cp-1")
	cluster.Spec.ControlPlane.Schedulable = new(false)
	machine.Spec.Labels, machine.Spec.Taints = map[string]string{"rack": "a"}, []string{"gpu=yes:NoSchedule"}
	c := renderMachine(t, cluster, machine, Options{StateAnnotation: "mark"}).Config
	require.Equal(t, "mark", StateAnnotationOf(c))
	require.Equal(t, "v1.14", talosrelease.OldestRelease(c))
	require.Subset(t, c.K8sNodeConfig().Labels(), map[string]string{"rack": "a", constants.LabelNodeRoleControlPlane: ""})
	require.Equal(t, map[string]string{"gpu": "yes:NoSchedule", constants.LabelNodeRoleControlPlane: "NoSchedule"}, c.K8sNodeConfig().Taints())
	require.Equal(t, `disk.dev_path == "/dev/sda"`, c.UnattendedInstallConfig().VolumeSelector().String())
	require.False(t, c.UnattendedInstallConfig().VolumeWipe())
	require.NotNil(t, c.K8sFlannelCNIConfig())
	same, err := Equal(withoutAnnotation(c), withoutAnnotation(renderMachine(t, cluster, machine, Options{}).Config))
	require.NoError(t, err)
	require.True(t, same)

	cluster.Spec.Network.CNI = "none"
	require.Nil(t, renderMachine(t, cluster, machine, Options{}).Config.K8sFlannelCNIConfig())

	machine.Spec.Role = schema.RoleWorker
	machine.Spec.Install = &schema.MachineInstall{DiskSelector: map[string]any{"size": ">= 100GB", "model": "WDC*"}, Wipe: true}
	c = renderMachine(t, cluster, machine, Options{}).Config
	require.Empty(t, c.K8sNodeConfig().Taints())
	require.Len(t, c.K8sKubeletConfig().ExtraConfig()["registerWithTaints"], 1)
	require.Contains(t, c.UnattendedInstallConfig().VolumeSelector().String(), `glob("WDC*", disk.model)`)
	require.True(t, c.UnattendedInstallConfig().VolumeWipe())

	inspection, err := NewChecker(cluster, testBundle(), withDocument(machine, "KubeNodeConfig\ntaints: {a: NoSchedule}")).Inspect(machine)
	require.NoError(t, err)
	require.Len(t, inspection.Restricted, 1)
	require.ErrorContains(t, inspection.Restricted[0], `p.yaml:3:10: cp-1: KubeNodeConfig taints entry "a"`)

	cluster.Spec.Install.Disk = ""
	_, err = Render(cluster, testMachine("cp-1"), testBundle(), Options{})
	require.ErrorContains(t, err, "install disk is required")
	renderMachine(t, cluster, testMachine("cp-1"), Options{Platform: "cloud"})
}

func TestImport_Contract114(t *testing.T) {
	text := renderMachine(t, clusterOn114("v1.14"), testMachine("cp-1"), Options{}).Bytes
	require.Equal(t, "v1.14", ContractOf(text))
	bundle, err := ImportBundle(text)
	require.NoError(t, err)
	require.True(t, bundle.Same(testBundle()))
	_, err = ImportBundle(bytes.Replace(text, []byte("name: key2"), []byte("name: key3"), 1))
	require.ErrorIs(t, err, errCustomEncryption)
}

func TestRender_ValidatesForDeclaredVersion(t *testing.T) {
	cluster, machine := testCluster(), testMachine("cp-1")
	cluster.Spec.TalosVersion, cluster.Spec.KubernetesVersion, cluster.Spec.Contract = "v1.11.6", "v1.29.0", "v1.2"
	renderMachine(t, cluster, machine, Options{})
	_, err := Render(clusterOn114("v1.2"), machine, testBundle(), Options{})
	require.ErrorContains(t, err, "etcd encryption config is required")
	_, err = Render(testCluster(), machine, testBundle(), withDocument(machine, "SysctlConfig\nparams: {a: b}"))
	require.ErrorContains(t, err, "p.yaml:1:1: cp-1: SysctlConfig needs Talos v1.14")
}

func TestRender_RefusesOwnedDocuments(t *testing.T) {
	for _, document := range []string{
		"DiscoveryIdentityConfig\nclusterID: other",
		"KubeAPIServerCAConfig\nacceptedCAs: [other]",
		"KubeAggregatorCAConfig\n$patch: delete",
		"KubeEtcdEncryptionConfig\nconfig: {resources: []}",
		"KubeServiceAccountConfig\nissuer: {privateKey: other}",
		"KubeServiceAccountConfig\naccepted: {publicKeys: [other]}",
		"KubeNodeConfig\nannotations: {" + AnnotationState + ": other}",
	} {
		for _, contract := range []string{"v1.13", "v1.14"} {
			machine := testMachine("cp-1")
			_, err := Render(clusterOn114(contract), machine, testBundle(), withDocument(machine, document))
			require.ErrorContains(t, err, "a patch may not set or delete it", document)
		}
	}
	machine := testMachine("cp-1")
	renderMachine(t, clusterOn114("v1.14"), machine, withDocument(machine, "KubeServiceAccountConfig\naccepted: {audiences: [vault]}"))
}

func TestDiff_HidesActiveValuesOfTypedDocuments(t *testing.T) {
	wanted := renderMachine(t, clusterOn114("v1.14"), testMachine("cp-1"), Options{})
	for _, document := range []string{
		"EtcFileConfig\nname: a\ncontents: hunter2",
		"CRICustomizationConfig\nname: a\ncontent: hunter2",
		"ContainerConfig\nname: a\nimage: hunter2",
		"KubeInlineManifestConfig\nname: a\nmanifest: hunter2",
		"KubeExternalManifestConfig\nname: a\nurl: https://example.com/hunter2\nheaders: {a: hunter2}",
		"KubeStaticPodConfig\nname: a\npod: {a: hunter2}",
		"KubeCredentialProviderConfig\nconfiguration: {a: hunter2}",
		"KubeAuthorizerConfig\nname: a\nwebhook: {a: hunter2}",
		"KubeAPIServerConfig\nenv: {A: hunter2}",
		"KubeControllerManagerConfig\nenv: {A: hunter2}",
		"KubeSchedulerConfig\nenv: {A: hunter2}",
	} {
		active, err := configloader.NewFromBytes([]byte("apiVersion: v1alpha1\nkind: " + document))
		require.NoError(t, err)
		diff, err := Diff(active, wanted)
		require.NoError(t, err)
		for _, secret := range append(testBundle().Scalars(), "hunter2", "PRIVATE KEY") {
			require.False(t, strings.Contains(diff, secret), document)
		}
	}
}

func TestCleartextSearch_FindsBundleDocuments(t *testing.T) {
	var kinds []string
	for _, document := range renderMachine(t, clusterOn115("v1.15"), testMachine("cp-1"), Options{}).Config.Documents() {
		text, err := yaml.Marshal(document)
		require.NoError(t, err)
		if len(cleartext.Search(text)) > 0 {
			kinds = append(kinds, document.Kind())
		}
	}
	require.ElementsMatch(t, append([]string{"v1alpha1", "KubeServiceAccountConfig"}, ownedKinds...), kinds)
}

func TestRender_PinsComponentsSeparately(t *testing.T) {
	const image = "mirror.example.com:5000/kubelet:v1.36.2-slim@sha256:abc"
	for contract, patch := range map[string]map[string]any{
		"v1.13": {"machine": map[string]any{"kubelet": map[string]any{"image": image}}},
		"v1.14": {"apiVersion": "v1alpha1", "kind": "KubeletConfig", "image": image},
	} {
		cluster, machine := clusterOn114(contract), testMachine("cp-1")
		machine.Spec.Patches = inline(patch)
		before := renderMachine(t, cluster, machine, Options{})
		cluster.Spec.KubernetesVersion = "v1.37.0"
		options := Options{Running: VersionsOf(before.Config)}
		require.Equal(t, before.Digest, renderMachine(t, cluster, machine, options).Digest)

		edited, err := SetImage(before.Config, Scheduler, renderMachine(t, cluster, machine, options).Desired.Of(Scheduler))
		require.NoError(t, err)
		require.Equal(t, "v1.37.0", VersionsOf(edited.Config).Scheduler)
		require.Equal(t, edited.Digest, renderMachine(t, cluster, machine, Options{Running: VersionsOf(edited.Config)}).Digest)

		options.Pin, options.InstallerImage = Versions{APIServer: "v1.37.0", Kubelet: "v1.36.5"}, "example.com/other:v1.14.0"
		after, want := renderMachine(t, cluster, machine, options), ImagesOf(before.Config)
		want.APIServer, want.Kubelet = "registry.k8s.io/kube-apiserver:v1.37.0", "mirror.example.com:5000/kubelet:v1.36.5-slim"
		want.Installer = options.InstallerImage
		require.Equal(t, want, ImagesOf(after.Config))
		require.Equal(t, "registry.k8s.io/kube-proxy:v1.37.0", after.Desired.Proxy)
	}
}

func TestRender_DefaultInstallerFollowsPinnedVersion(t *testing.T) {
	cluster, machine := testCluster(), testMachine("cp-1")
	cluster.Spec.Install.Image = ""
	before := renderMachine(t, cluster, machine, Options{})
	cluster.Spec.TalosVersion = "v1.14.3"
	options := Options{Running: VersionsOf(before.Config), TalosVersion: "v1.13.6"}
	require.Equal(t, before.Digest, renderMachine(t, cluster, machine, options).Digest)
	options.TalosVersion = "v1.14.3"
	require.Equal(t, "factory.talos.dev/metal-installer/"+schema.EmptySchematic+":v1.14.3", ImagesOf(renderMachine(t, cluster, machine, options).Config).Installer)
}

func TestContractOf_KeepsTheSecretboxKey(t *testing.T) {
	cluster, machine := testCluster(), testMachine("cp-1")
	cluster.Spec.Contract = "v1.3"
	remove := map[string]any{"$patch": "delete"}
	cluster.Spec.Patches.All = inline(map[string]any{
		"machine": map[string]any{"features": remove},
		"cluster": map[string]any{"apiServer": map[string]any{"admissionControl": remove, "auditPolicy": remove}},
	})
	cluster.Spec.Contract = ContractOf(renderMachine(t, cluster, machine, Options{}).Bytes)
	cluster.Spec.Patches.All = nil
	require.Contains(t, string(renderMachine(t, cluster, machine, Options{}).Bytes), "secretboxEncryptionSecret", cluster.Spec.Contract)
}
