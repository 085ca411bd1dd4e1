package soak

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

func TestBackups_ContinueWhileClusterIsPaused(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.awaitFirstSnapshot()
		const file = "clusters/prod/cluster.yaml"
		s.locked(func() {
			s.fleet.bad[file] = strings.Replace(s.fleet.files()[file], "{name: prod}", "{name: prod, annotations: {ichor.maesh.dev/paused: repairs}}", 1)
		})
		s.push("pause the cluster")
		s.sleep(time.Hour)
		require.Equal(s.t, "Paused", readout.Of(s.state().Ready).Reason)
		require.Equal(s.t, "Succeeded", readout.Of(s.state().Backups[backupName].Ready).Reason)
		listed := s.snapshotList()
		require.Len(s.t, listed, keptSnapshots+1, "retention also keeps the drilled one")
		require.Less(s.t, time.Since(listed[0].Time), 11*time.Minute)

		s.signBackup()
		s.sleep(2 * time.Minute)
		require.Equal(s.t, clusterstate.OperationCompleted, s.state().Operations[0].Phase)
	}, withBackups)
}

func TestBackups_FirstSnapshotWaitsForKubernetes(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.sleep(time.Hour)
		require.False(s.t, s.state().Bootstrap.Done.IsZero())
		require.Empty(s.t, s.snapshotList())
		require.Contains(s.t, statetest.Message(s.state().Backups[backupName].Ready), "once Kubernetes has written")

		s.commit("")
		s.awaitFirstSnapshot()
	}, withBackups, unreported, func(s *scenario) {
		s.unready = true
		s.fleet.bad["clusters/prod/controlplane.yaml"] = "cluster: {apiServer: {extraArgs: {" + model.FlagStopsAPIServer + ": x}}}"
	})
}

func TestBackups_SignedOneRunsInAPausedClusterWithoutAnAgent(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		const file = "clusters/prod/cluster.yaml"
		s.fleet.bad[file] = strings.Replace(s.fleet.files()[file], "{name: prod}", "{name: prod, annotations: {ichor.maesh.dev/paused: work}}", 1)
		s.push("a pause")
		s.apply(nil)
		before := len(s.snapshotList())
		require.True(s.t, s.signBackup())
		s.apply(nil)
		require.Equal(s.t, clusterstate.OperationCompleted, s.operationNamed("op-1").Phase)
		require.Len(s.t, s.snapshotList(), before+1)
	}, withBackups, withoutAgent, drilling("0 0 1 7 *", "keepLast: 3, keepDaily: 0", "0 0 1 7 *"))
}
