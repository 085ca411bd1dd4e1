//go:build !unit

package talos_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/schema/schematic"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/talossim"
	"ichor.maesh.dev/test/talossim/world"
)

func TestInstall_TakesThePlatformFromTheImage(t *testing.T) {
	r := startRig(t, talossim.Options{First: "127.0.40.171", TimeScale: 100, ControlPlanes: 1, Platform: talossim.NoCloud})
	r.cluster.Spec.Install.Image = installer
	n := r.farm.Nodes()[0]
	r.farm.SetImage(installer+":"+r.cluster.Spec.TalosVersion, world.Image{
		Schematic:     strings.Repeat("a", 64),
		SchematicText: "overlay: {name: rpi_generic}\ncustomization: {extraKernelArgs: [quiet]}",
	})

	booted := r.seen(n, "has booted", func(o talos.Observation) bool { return o.Installation.Known })
	require.Equal(t, "nocloud", booted.Installation.Platform)
	require.Equal(t, "factory.talos.dev/nocloud-installer/"+schema.EmptySchematic, booted.Installation.FactoryImage())
	require.Nil(t, booted.SystemDisk)

	r.configure(n, r.render(n))
	o := r.seen(n, "is installed", func(o talos.Observation) bool { return o.Installation.Schematic != "" })
	require.Equal(t, "metal", o.Installation.Platform)
	require.Equal(t, schematic.Boot{Known: true, Overlay: "rpi_generic", KernelArgs: "quiet"}, o.Installation.Boot)
	require.Equal(t, fact.Yes, o.Installation.HasSchematicArgs())
	require.Equal(t, "/dev/sda", o.SystemDisk.Path)
}
