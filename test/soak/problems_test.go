package soak

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/runop"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
)

// problems returns the health and the IDs of the problems, after the agent has had time to observe.
func (s *scenario) problems() string {
	s.sleep(3 * time.Minute)
	c := s.read()
	text := c.Health.Status
	for _, p := range c.Problems {
		require.NotContains(s.t, []string{p.Since, p.Title, p.Cause, p.Remedy}, "", "%+v", p)
		text += " " + p.ID
	}
	return text
}

// pauseCluster commits the annotation that pauses the cluster.
func (s *scenario) pauseCluster() {
	const file = "clusters/prod/cluster.yaml"
	s.fleet.bad[file] = strings.Replace(s.fleet.files()[file], "{name: prod}", "{name: prod, annotations: {ichor.maesh.dev/paused: a test}}", 1)
	s.push("a pause")
	s.await("the pause", func(state *clusterstate.State) bool { return readout.Of(state.Ready).Reason == "Paused" })
}

func TestProblems_LostQuorumLeadsAndNamesARestoreThatRuns(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		s.await("a snapshot", func(state *clusterstate.State) bool { return len(state.Backups[backupName].Snapshots) > 0 })
		s.die("cp-2")
		require.Equal(s.t, "Degraded machine/cp-2", s.problems())
		require.Contains(s.t, s.read().Problems[0].Remedy, "'ichor node remove cp-2 --gone --cluster prod'")

		s.die("cp-3")
		require.Regexp(s.t, "^Degraded EtcdNoQuorum machine/cp-1 machine/cp-2 machine/cp-3", s.problems())
		c := s.read()
		require.Regexp(s.t, "^etcd has lost quorum; ", c.Health.Message)
		require.Equal(s.t, "EtcdUnhealthy", c.Reason)
		remedies, err := printedRemedies(s.state())
		require.NoError(s.t, err)
		require.Len(s.t, remedies, 2, "a removal would be blocked")
		require.Equal(s.t, "ichor backup now --cluster prod --follow", remedies[0].command, "the survivor's copy comes first")
		restore := remedies[1]
		require.Equal(s.t, "ichor restore --live --cluster prod --without cp-2 --without cp-3", restore.command)
		require.Contains(s.t, c.Problems[0].Remedy, restore.command)

		// The command asks for the snapshot and for the loss of local data.
		_, snapshots := s.listed(s.cluster.c)
		restore.Restore = runop.RestoreRequest{Without: restore.Restore.Without, LocalDataLoss: "accepted",
			Snapshot: schema.SnapshotRef{Name: snapshots[0].Name, SHA256: snapshots[0].SHA256}}
		_, blockers, err := s.draft(s.state(), restore.Request)
		require.NoError(s.t, err)
		require.Empty(s.t, blockers)
		require.True(s.t, s.restore(s.cluster, 0, ""))
		s.awaitOperation("op-1", clusterstate.OperationCompleted)
		require.NotContains(s.t, s.problems(), "EtcdNoQuorum")
	}, withBackups)
}

func TestProblems_PauseHidesNoFault(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		s.pauseCluster()
		require.Equal(s.t, "Healthy", s.problems())
		s.die("w-1")
		require.Equal(s.t, "Degraded machine/w-1", s.problems())
		require.NotContains(s.t, s.read().Problems[0].Remedy, "--gone", "a paused cluster runs no operation")
		s.die("cp-1")
		s.die("cp-2")
		require.Regexp(s.t, "^Degraded EtcdNoQuorum", s.problems())
		require.Equal(s.t, "Paused", s.read().Reason)
	})
}

func TestProblems_ClusterThatAwaitsAdoption(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		// Another state finds machines that differ from Git, and one that is dead.
		s.hosts[0].process.kill("to lose the state")
		s.die("w-2")
		s.locked(func() { s.patchByHand(s.machine("w-1"), "machine: {sysctls: {vm.swappiness: '1'}}") })
		for key := range s.w.store.Snapshot() {
			require.NoError(s.t, s.w.store.Delete(s.t.Context(), key))
		}
		s.sleep(2 * time.Minute)
		require.Equal(s.t, "Degraded machine/w-2 Adopting", s.problems())
		require.Equal(s.t, "2 of 3 machines are healthy; not healthy: w-2 (Unreachable)", s.read().Health.Message)
		s.locked(func() { s.w.monitor.broken = nil }) // The monitor objects to the loss of the state.
	})
}

func TestProblems_RepairDoesNotHideTheFault(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.hang("kubelet", "w-1")
		require.Equal(s.t, "Degraded machine/w-1", s.problems())
		since := s.read().Problems[0].Since
		s.signAction("reboot", "w-1", "")
		s.awaitCall("reboot", "w-1")
		c := s.read()
		require.Equal(s.t, []string{"Degraded", since}, []string{c.Health.Status, c.Problems[0].Since})
		s.awaitReady()
		require.Equal(s.t, "Healthy", s.problems())
	})
}

func TestProblems_MachineThatDiesDuringItsDrainIsDown(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.holdDrain("w-1")
		s.signAction("reboot", "w-1", "")
		s.await("the cordon", func(*clusterstate.State) bool { return s.machine("w-1").Node.Unschedulable })
		s.die("w-1")
		s.sleep(time.Minute)
		require.Equal(s.t, "Degraded", s.read().Health.Status)
	})
}

func TestProblems_RefusedCommitAndGitOutage(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.pushBad()
		require.Equal(s.t, "Healthy commit", s.problems())
		require.NotContains(s.t, s.read().Message, "in sync with Git")
		s.push("the revert")
		require.Equal(s.t, "Healthy", s.problems())
		s.locked(func() { s.hosts[0].away = "a test" })
		require.Equal(s.t, "Healthy agent/GitUnavailable", s.problems())
	})
}

func TestOutcome_PendingCommitNamesItsWait(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.pushReboot()
		s.awaitStatus("cp-1", "^RebootRequired")
		require.Equal(s.t, "Healthy", s.problems())
		sync := s.read().Sync
		require.Equal(s.t, "RebootRequired", sync.WaitingFor)
		require.Contains(s.t, sync.Message, "ichor node reboot cp-1")
	}, manualReboots)
}
