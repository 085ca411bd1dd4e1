package plan_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPlan_AdvisesOneCommandForADowngrade(t *testing.T) {
	base := newRepository(t)
	r := base.copy()
	r.write("clusters/prod/schematic.yaml", "customization: {systemExtensions: {officialExtensions: [siderolabs/zfs]}}")
	r.edit("clusters/prod/cluster.yaml", "install: {", "install: {schematic: {file: schematic.yaml}, ")
	r.edit("clusters/prod/cluster.yaml", "v1.13.6", "v1.13.5")
	report := r.planned(base, r.identities)
	require.Contains(t, report.Clusters[0].Machines[0].AtUpgrade, "--allow-downgrade")
	shown := text(t, report.WriteText)
	require.Equal(t, strings.Count(shown, "ichor node upgrade"), strings.Count(shown, "--allow-downgrade"), shown)
}
