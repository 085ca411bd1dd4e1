package plan_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/support/fleettest"
)

func TestPlan_ShowsThatStagingGoesFirst(t *testing.T) {
	const (
		note    = "staging goes first: no change but a revert starts here until the change to patches/shared.yaml has succeeded there"
		staging = "clusters/staging/cluster.yaml"
	)
	base := newRepository(t)
	base.write("patches/shared.yaml", "machine: {sysctls: {vm.swappiness: '1'}}")
	base.write("clusters/prod/own.yaml", "machine: {sysctls: {kernel.panic: '1'}}")
	base.write(staging, fleettest.Cluster("staging", fleettest.ID(base.newBundle("clusters/staging/secrets.age")), "10.1.0.9", 1)+
		"  patches: {all: [{file: ../../patches/shared.yaml}]}\n")
	base.spec("  rollout: {after: {cluster: staging, soak: 72h}}\n  patches: {all: [{file: own.yaml}, {file: ../../patches/shared.yaml}]}\n")
	for file, waits := range map[string]bool{"patches/shared.yaml": true, "clusters/prod/own.yaml": false} {
		change := base.copy()
		change.edit(file, "'1'", "'2'")
		report := change.planned(base, base.identities)
		require.Equal(t, "staging", report.Clusters[0].Name)
		require.Equal(t, 5, report.Clusters[1].Counts.Live)
		require.Equal(t, waits, strings.Contains(strings.Join(report.Clusters[1].Notes, "\n"), note), file)
	}
}

func TestPlan_NotesAFreezeForALiveChange(t *testing.T) {
	base := newRepository(t)
	base.write("clusters/prod/own.yaml", "machine: {sysctls: {kernel.panic: '1'}}")
	base.spec("  rollout: {freezes: [{from: 2000-01-01T00:00:00Z, to: 2100-01-01T00:00:00Z}]}\n  patches: {all: [{file: own.yaml}]}\n")
	change := base.copy()
	change.edit("clusters/prod/own.yaml", "'1'", "'2'")
	planned := change.planned(base, base.identities).Clusters[0]
	require.Equal(t, 5, planned.Counts.Live)
	require.Contains(t, strings.Join(planned.Notes, "\n"), "shorten the freeze in the same commit")
}
