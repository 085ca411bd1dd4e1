//go:build !unit

package main

import (
	"cmp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	testingclock "k8s.io/utils/clock/testing"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/command/statuscmd"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/test/soak"
)

func TestScreens_FleetOfTen(t *testing.T) {
	t.Parallel()
	keys, err := soak.NewKeys()
	require.NoError(t, err)
	now := time.Date(2026, 11, 29, 10, 30, 0, 0, time.UTC)
	fleet := &status.Status{}
	for situation, names := range map[soak.Situation][]string{
		soak.Healthy:       {"ci", "dev", "edge-1", "edge-2", "edge-3", "lab", "qa", "staging"},
		soak.FrozenUpgrade: {"billing"},
		soak.DeadMachine:   {"prod"},
	} {
		synctest.Test(t, func(t *testing.T) {
			require.NoError(t, soak.Reach(situation, keys, func(current *status.Status) {
				for _, name := range names {
					c := current.Clusters[0]
					c.Name = name
					c.Backups = []status.BackupStatus{{Name: name, Ready: true, LastSuccess: now.Add(-25 * time.Minute).Format(time.RFC3339)}}
					fleet.Clusters = append(fleet.Clusters, c)
				}
			}))
		})
	}
	slices.SortFunc(fleet.Clusters, func(a, b status.ClusterStatus) int { return cmp.Compare(a.Name, b.Name) })
	r := newScreenRecording(t)
	r.clock = testingclock.NewFakeClock(now)

	r.typed("status")
	require.NoError(t, statuscmd.PrintStatus(r.app(), "table", fleet))
	require.Equal(t, cli.ExitNo, cli.AsExit(cli.ExitFor(fleet.Verdict())).Code)
	require.LessOrEqual(t, strings.Count(r.text.String(), "\n"), 25, "ten clusters with one problem fit one screen")
	r.compare("fleet")
}
