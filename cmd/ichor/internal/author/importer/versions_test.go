package importer

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/render"
)

func TestBuild_NotesPinnedImages(t *testing.T) {
	for _, c := range []struct{ contract, patch, field string }{
		{"v1.13", "machine: {kubelet: {image: example.com/kubelet:v1.35.2}}", "machine.kubelet.image"},
		{"v1.14", "{apiVersion: v1alpha1, kind: KubeSchedulerConfig, image: example.com/scheduler:v1.35.2}", "KubeSchedulerConfig.image"},
	} {
		cluster, source := newCluster(t, c.contract, "v1.14.1")
		cluster.patch(t, c.patch, cp)
		require.NoError(t, source.discover(t.Context(), cluster, cp, nil, false))
		require.Contains(t, mustBuild(t, source).Notes, "a patch sets "+c.field+", so it does not follow the versions in cluster.yaml")
	}
}

// Each case replaces what the contract generates with the other form, and has the declared version.
func TestBuild_LeavesImagesOfTheOtherFormToIchor(t *testing.T) {
	without := func(kinds ...string) (patch string) {
		for _, kind := range kinds {
			patch += "apiVersion: v1alpha1\nkind: " + kind + "\n$patch: delete\n---\n"
		}
		return patch
	}
	const volumes = "extraVolumes: [{hostPath: /var/a, mountPath: /a}]"
	const installer = "image: 'example.com/installer:v1.15.0'"
	for name, c := range map[string]struct{ contract, patch string }{
		"install":          {"v1.14", without(installKind) + "machine: {install: {" + installer + ", disk: /dev/sda, extraKernelArgs: [net.ifnames=0]}}"},
		"disk in a patch":  {"v1.15", without(installKind) + "machine: {install: {" + installer + ", disk: sda}}"},
		"install document": {"v1.13", "machine: {install: {$patch: delete}}\n---\n{apiVersion: v1alpha1, kind: UnattendedInstallConfig, installer: {" + installer + "}, provisioning: {diskSelector: {match: disk.size > 1u}}}"},
		"kubelet": {"v1.14", without("KubeletConfig") + "machine: {kubelet: {image: 'ghcr.io/siderolabs/kubelet:v1.35.2', extraArgs: {v: '2'}, " +
			"extraMounts: [{source: /var/a, destination: /var/a, type: bind}]}}"},
		"API server": {"v1.14", without("KubeAPIServerConfig", "KubeAuthenticationConfig") + "cluster: {apiServer: {image: 'registry.k8s.io/kube-apiserver:v1.35.2', " + volumes + "}}"},
		"controller manager": {"v1.14", without("KubeControllerManagerConfig") +
			"cluster: {controllerManager: {image: 'registry.k8s.io/kube-controller-manager:v1.35.2', " + volumes + "}}"},
		"only an image": {"v1.14", without("KubeSchedulerConfig") + "cluster: {scheduler: {image: 'registry.k8s.io/kube-scheduler:v1.35.2'}}"},
		"proxy":         {"v1.14", without("KubeProxyConfig") + "cluster: {proxy: {image: 'registry.k8s.io/kube-proxy:v1.35.2', extraArgs: {v: '2'}}}"},
	} {
		for _, kept := range []bool{false, true} {
			cluster, source := newCluster(t, c.contract, "v1.15.0")
			cluster.patch(t, c.patch, cp)
			require.NoError(t, source.discover(t.Context(), cluster, cp, []string{cp}, true))
			if kept {
				source.Nodes[0].Layers = []Applied{{Layer: &Layer{Name: "own", Scope: Machines}, Text: []byte(c.patch)}}
			}
			// Build compares the configs, and renders them again with other versions.
			fleet, err := Build(t.Context(), source, Options{Now: time.Now()})
			require.NoError(t, err, name)
			require.NotRegexp(t, "does not follow|generated patches replace", strings.Join(fleet.Notes, "\n"), name)
			for _, file := range patchNames(fleet) {
				require.NotRegexp(t, `v1\.35\.2|v1\.15\.0`, string(fleet.files[file]), name)
			}
		}
	}
}

func TestBuild_PrivateConfigPinsNoStockInstaller(t *testing.T) {
	c, source := newCluster(t, "v1.14", "v1.14.5")
	c.patch(t, "apiVersion: v1alpha1\nkind: UnattendedInstallConfig\n$patch: delete\n---\nmachine: {install: {disk: /dev/sda, extraKernelArgs: [a=b], "+
		"image: '"+schema.FactoryInstaller+"/"+strings.Repeat("ab", 32)+":v1.14.5'}}", cp)
	source.Nodes = []*Node{{Hostname: "n0", Endpoint: cp, Config: c[cp].Active, TalosVersion: "v1.14.5"}}
	defaults, err := source.Defaults()
	require.NoError(t, err)
	require.NoError(t, defaults.MarkUnexplained(source.Nodes[0], Known{}))
	fleet := mustBuild(t, source)
	require.NotContains(t, strings.Join(fleet.Notes, "\n"), "does not follow")
	require.Contains(t, string(fleet.files["cluster.yaml"]), strings.Repeat("ab", 32))
}

// A patch that repeats this image renders the same config today, but not after an upgrade.
const defaultKubelet = "machine: {kubelet: {image: 'ghcr.io/siderolabs/kubelet:v1.35.2', extraArgs: {v: '2'}}}"

func TestBuild_RemovesDefaultImageFromLayer(t *testing.T) {
	const clock = "machine: {time: {disabled: true}}"
	c, source := newCluster(t, "v1.13", "v1.13.6")
	c.patch(t, defaultKubelet, cp)
	c.patch(t, clock, cp)
	require.NoError(t, source.discover(t.Context(), c, cp, nil, false))
	source.Nodes[0].Layers = []Applied{
		{Layer: &Layer{Name: "verbose", Scope: Machines}, Text: []byte(defaultKubelet)},
		{Layer: &Layer{Name: "clock", Scope: Machines}, Text: []byte(clock)},
	}
	fleet := mustBuild(t, source)
	require.Equal(t, []string{"patches/machines/n0/clock.yaml", "patches/machines/n0/verbose.yaml"}, patchNames(fleet))
	require.NotContains(t, string(fleet.files["patches/machines/n0/verbose.yaml"]), "image")
}

func TestBuild_SharedLayerPinsNoImage(t *testing.T) {
	c, source := newCluster(t, "v1.13", "v1.13.6")
	c.patch(t, defaultKubelet, cp, w1, w2)
	c.patch(t, "machine: {kubelet: {image: example.com/kubelet:v1.35.2}}", w1)
	require.NoError(t, source.discover(t.Context(), c, cp, nil, false))
	layer := &Layer{Name: "verbose", Scope: All}
	for _, n := range source.Nodes {
		n.Layers = []Applied{{Layer: layer, Text: []byte(defaultKubelet)}}
	}
	fleet := mustBuild(t, source)
	require.Equal(t, []string{"patches/all/verbose.yaml", "patches/machines/n1.yaml"}, patchNames(fleet))
	require.NotContains(t, string(fleet.files["patches/all/verbose.yaml"]), "image")
}

func TestVerify_RefusesUnreportedPin(t *testing.T) {
	for component, patch := range map[render.Component]string{
		render.Kubelet: "machine: {kubelet: {image: 'ghcr.io/siderolabs/kubelet:v1.35.2'}}",
		render.Talos:   "machine: {install: {image: '" + schema.FactoryInstaller + "/" + schema.EmptySchematic + ":v1.13.6'}}",
	} {
		c, source := newCluster(t, "v1.13", "v1.13.6")
		require.NoError(t, source.discover(t.Context(), c, cp, nil, false))
		b := &builder{Source: *source, roles: map[schema.Role]int{}, files: map[string][]byte{}}
		require.NoError(t, b.declare(Options{Now: time.Now()}))
		b.reference(All, nil, b.addPatch(All, "pin.yaml", []byte(patch)))
		require.NoError(t, b.encode())
		err := b.verify(t.Context(), &Fleet{Name: b.cluster.Metadata.Name, files: b.files})
		require.ErrorContains(t, err, "would keep the "+string(component)+" image from following")
	}
}
