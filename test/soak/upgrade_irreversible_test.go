package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/support/statetest"
)

func withoutAnyBackup(s *scenario) { s.cluster.backups, s.cluster.lacksBackup = false, true }

// irreversibleUpgrades each raise the minor version of one component.
var irreversibleUpgrades = map[string]struct{ from, to versions }{
	"etcd":       {versions{"v1.13.6", "v1.36.2"}, versions{"v1.14.1", "v1.36.2"}},
	"Kubernetes": {versions{"v1.13.6", "v1.35.2"}, versions{"v1.13.6", "v1.36.2"}},
}

func TestUpgrade_IrreversibleWaitsForSnapshot(t *testing.T) {
	t.Parallel()
	for component, c := range irreversibleUpgrades {
		for remedy, snapshots := range map[string]bool{"add a backup": true, "suspend": false} {
			t.Run(component+"/"+remedy, func(t *testing.T) {
				t.Parallel()
				play(t, 1, 1, func(s *scenario) {
					s.bump(c.to.talos, c.to.kubernetes)
					s.awaitCluster("^UpgradeRefused: .*to " + component + " .* cannot be undone without a snapshot.*add a TalosEtcdBackup.*suspend: true")
					s.sleep(time.Hour)
					s.locked(func() {
						require.Equal(s.t, c.from.talos, s.machine("cp-1").Version)
						require.Contains(s.t, s.machine("cp-1").Active.Images.APIServer, c.from.kubernetes)
					})

					s.cluster.backups, s.cluster.suspendedBackup = snapshots, !snapshots
					s.push(remedy)
					s.awaitUpgraded()
					preUpgrade := false
					for _, snapshot := range s.snapshotList() {
						preUpgrade = preUpgrade || snapshot.PreUpgrade && snapshot.TalosVersion == c.from.talos
					}
					require.Equal(s.t, snapshots, preUpgrade)
				}, startingAt(c.from.talos, c.from.kubernetes), withBackups, withoutAnyBackup)
			})
		}
	}
}

// A stored upgrade may have started without any backup.
func TestUpgrade_IrreversibleFinishesOnceStarted(t *testing.T) {
	t.Parallel()
	for component, c := range irreversibleUpgrades {
		t.Run(component, func(t *testing.T) {
			t.Parallel()
			play(t, 3, 0, func(s *scenario) {
				s.cluster.suspendedBackup = true
				s.bump(c.to.talos, c.to.kubernetes)
				s.await("the first machine's step", func(state *clusterstate.State) bool {
					return state.Upgrade != nil && (statetest.Alone(state).Node != nil || statetest.Alone(state).Component != nil)
				})
				s.cluster.suspendedBackup = false
				s.push("no backup")
				s.awaitUpgraded()
			}, startingAt(c.from.talos, c.from.kubernetes), withoutAnyBackup)
		})
	}
}
