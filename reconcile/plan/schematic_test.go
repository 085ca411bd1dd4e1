package plan_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/secret/sealed"
)

func TestPlan_NamesExtensionsBesideEncryptedConfig(t *testing.T) {
	base := newRepository(t)
	base.write("clusters/prod/schematic.yaml", "customization: {systemExtensions: {officialExtensions: [siderolabs/zfs]}}")
	base.edit("clusters/prod/cluster.yaml", "install: {", "install: {schematic: {file: schematic.yaml}, ")
	r := base.copy()
	r.edit("clusters/prod/schematic.yaml", "zfs", "tailscale")
	r.seal("clusters/prod/service.age", "{apiVersion: v1alpha1, kind: ExtensionServiceConfig, name: tailscale, environment: [TS_AUTHKEY=canary7Qm2]}")
	r.spec("  patches: {all: [{file: service.age}]}\n")
	for _, identities := range []*sealed.Identities{r.identities, nil} {
		shown := text(t, r.planned(base, identities).WriteText)
		require.Contains(t, shown, "extensions: adds siderolabs/tailscale; removes siderolabs/zfs")
		require.NotContains(t, shown, "canary")
	}
}

func TestPlan_InstallExtensionsHaveNoEffect(t *testing.T) {
	base := newRepository(t)
	base.edit("clusters/prod/cluster.yaml", "v1.13.6", "v1.14.1\n  contract: v1.14")
	r := base.copy()
	r.spec("  patches: {all: [{inline: {machine: {install: {extensions: [{image: example.com/zfs}]}}}}]}\n")
	machine := r.planned(base, nil).Clusters[0].Machines[0]
	require.Empty(t, machine.AtUpgrade)
	require.Contains(t, machine.Never, "spec.install.schematic")
}
