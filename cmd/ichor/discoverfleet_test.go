package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/cmd/ichor/internal/author/approval"
	"ichor.maesh.dev/cmd/ichor/internal/author/scaffold"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/render"
)

func TestDiscover_OverridesTheClustersInstallerOnlyIfNeeded(t *testing.T) {
	const nocloud = "factory.talos.dev/nocloud-installer"
	own := strings.Repeat("a", 64)
	for name, test := range map[string]struct {
		cluster                   oneNode
		platform, schematic, want string
	}{
		"default installer":     {oneNode{}, "nocloud", schema.EmptySchematic, nocloud + "/" + schema.EmptySchematic},
		"same image":            {oneNode{image: nocloud + "/" + own}, "nocloud", own, ""},
		"plain boot image":      {oneNode{image: nocloud, schematic: extensions("siderolabs/zfs")}, "nocloud", schema.EmptySchematic, ""},
		"metal beside a cloud":  {oneNode{image: nocloud, schematic: extensions("siderolabs/zfs")}, "metal", "", schema.FactoryInstaller},
		"customized boot image": {oneNode{image: nocloud, schematic: extensions("siderolabs/zfs")}, "nocloud", own, nocloud + "/" + own},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			test.cluster.write(t, dir)
			fleet, problems := cli.LoadTree(dir)
			require.Empty(t, problems)
			on := render.Installation{Known: true, Platform: test.platform, Schematic: test.schematic}
			found := talos.Observation{Mode: talos.ModeMaintenance, Installation: on}
			document := scaffold.Machine{Name: "w-1", Cluster: "lab", Role: schema.RoleWorker, Endpoint: "192.0.2.21"}
			require.Equal(t, test.want, approval.OwnImage(fleet, document, found))
		})
	}
}
