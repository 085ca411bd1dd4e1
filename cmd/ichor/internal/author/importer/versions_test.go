package importer

import (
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
		// The contract does not generate this document, so a patch has all of it.
		{"v1.13", "machine: {install: {$patch: delete}}\n---\n{apiVersion: v1alpha1, kind: UnattendedInstallConfig, " +
			"installer: {image: example.com/installer:v1.14.1}, provisioning: {diskSelector: {match: disk.size > 1u}}}", "UnattendedInstallConfig.installer.image"},
	} {
		cluster, source := newCluster(t, c.contract, "v1.14.1")
		cluster.patch(t, c.patch, cp)
		require.NoError(t, source.discover(t.Context(), cluster, cp, nil, false))
		require.Contains(t, mustBuild(t, source).Notes, "a patch sets "+c.field+", so it does not follow the versions in cluster.yaml")
	}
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
