package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Without a quorum, no config rolls out, so the machines keep the other state's ID after their adoption.
func TestHands_TakeoverAfterALostQuorum(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.awaitFirstSnapshot()
		s.handOver()
		s.die("cp-1")
		s.die("cp-2")
		s.switchComputer()
		s.sleep(5 * time.Minute)
		require.Regexp(s.t, `node adopt cp-3.*backup now.*restore --live`, s.shownRemedies())
		backup := s.typed("ichor backup now --cluster prod")
		s.sleep(time.Minute)
		require.Contains(s.t, display.Text(s.awaitOperation(backup, clusterstate.OperationPending).Message), "ichor node adopt cp-3")
		s.awaitOperation(s.follow("node adopt cp-3"), clusterstate.OperationCompleted)
		s.awaitOperation(backup, clusterstate.OperationCompleted)
		require.True(s.t, s.restore(s.cluster, 0, ""))
		s.awaitOperation("op-1", clusterstate.OperationCompleted)

		s.revive("cp-1", "cp-2")
		s.awaitSplit("cp-1, cp-2", "cp-3")
		s.awaitOperation(s.typed("ichor cluster adopt prod"), clusterstate.OperationCompleted)
		s.rejoinAsPrinted("cp-1", "cp-2")
		s.awaitReady()
	}, withBackups, unreported)
}

// rebuildElsewhere interrupts the restore op-1, rebuilds the cluster from the other computer, and
// returns to the first one. It returns the calls that the machines get from then on.
func (s *scenario) rebuildElsewhere(adopt bool) func() []string {
	s.switchComputer()
	s.eraseEtcd("cp-1", "cp-2", "cp-3")
	if adopt {
		s.awaitManagedElsewhere()
		s.awaitOperation(s.typed("ichor cluster adopt prod"), clusterstate.OperationCompleted)
	}
	s.sleep(5 * time.Minute)
	s.awaitOperation(s.typed("ichor cluster bootstrap cp-1"), clusterstate.OperationCompleted)
	s.awaitReady()
	s.sleep(20 * time.Minute)
	require.True(s.t, s.snapshotList()[0].Time.After(s.state().RebuiltAt()), "the new cluster has a snapshot")
	calls := s.callsFromNow()
	s.switchComputer()
	return calls
}

func TestHands_InterruptedRestoreSparesARebuiltCluster(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.awaitFirstSnapshot()
		s.damageEtcd("cp-1", "cp-2")
		s.switchComputer()
		s.awaitManagedElsewhere()
		s.awaitOperation(s.typed("ichor cluster adopt prod"), clusterstate.OperationCompleted)
		require.True(s.t, s.restore(s.cluster, 0, ""))
		require.False(s.t, s.awaitStep("op-1", "looking").Marked)

		calls := s.rebuildElsewhere(false)
		paused := s.awaitOperation("op-1", clusterstate.OperationPaused)
		require.Contains(s.t, display.Text(paused.Message), "names another Ichor instance")
		s.control(s.cluster, paused, false, "")
		s.awaitOperation("op-1", clusterstate.OperationCancelled)
		require.Empty(s.t, calls())
	}, withBackups, unreported)
}

func TestHands_RebuildEndsAnotherStatesRestore(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.awaitFirstSnapshot()
		s.damageEtcd("cp-1", "cp-2")
		s.sleep(5 * time.Minute)
		require.True(s.t, s.restore(s.cluster, 0, ""))
		s.await("its marker", func(state *clusterstate.State) bool { return restoreOf(state) != nil && restoreOf(state).Marked })

		calls := s.rebuildElsewhere(true)
		require.Contains(s.t, display.Text(s.awaitOperation("op-1", clusterstate.OperationCancelled).Message), "a signed bootstrap started an empty etcd")
		require.Empty(s.t, calls())
	}, withBackups, unreported)
}

func TestHands_InterruptedTakeoverAsksOnce(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.awaitFirstSnapshot()
		s.damageEtcd("cp-1", "cp-2")
		s.switchComputer()
		s.awaitManagedElsewhere()
		s.awaitOperation(s.typed("ichor cluster adopt prod"), clusterstate.OperationCompleted)
		require.True(s.t, s.restore(s.cluster, 0, ""))
		s.awaitStep("op-1", "looking")
		s.hosts[0].process.kill("by the user")
		s.control(s.cluster, s.awaitOperation("op-1", clusterstate.OperationPaused), true, "")
		s.awaitOperation("op-1", clusterstate.OperationCompleted)
	}, withBackups, unreported)
}
