package soak

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/exclusion"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/support/statetest"
)

// These tests have a record of an exclusion that is out of date, or none.

func TestExcluded_MachinesRejoinBetweenTwoRuns(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.die("cp-1")
		s.die("cp-2")
		require.True(s.t, s.restore(s.cluster, 0, ""))
		s.apply(nil)
		s.locked(func() {
			s.machine("cp-1").WipeEtcd()
			s.machine("cp-2").WipeEtcd()
		})
		s.revive("cp-1", "cp-2")
		s.sleep(20 * time.Minute)
		s.die("cp-3")
		s.sleep(15 * time.Minute)

		s.apply(nil)
		require.NotEqual(s.t, "EtcdSplit", readout.Of(s.state().Ready).Reason)
		require.False(s.t, exclusion.Recorded(s.state().Machines["cp-1"]))
		require.Less(s.t, time.Since(s.snapshotList()[0].Time), 15*time.Minute, "the backups continue")
		require.Empty(s.t, s.blockers("ichor node remove cp-3 --gone"))
	}, withBackups, withoutAgent, unreported)
}

func TestExcluded_RestoreKeepsACopyOfThem(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.restoreWithout("cp-1", "cp-2")
		s.die("cp-3")
		s.revive("cp-1", "cp-2")
		s.sleep(10 * time.Minute)
		require.True(s.t, s.restore(s.cluster, 0, ""))
		require.Contains(s.t, display.Text(s.awaitOperation("op-2", clusterstate.OperationCompleted).Message), "the replaced database was stored as")
		list := s.snapshotList()
		kept := list[slices.IndexFunc(list, func(one backup.Snapshot) bool { return one.PreRestore })]
		require.Contains(s.t, []string{"cp-1", "cp-2"}, kept.Member)
	}, withBackups, unreported)
}

func TestExcluded_PauseDoesNotBackUpAnUndecidedSplit(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.restoreWithout("cp-1", "cp-2")
		s.loseState()
		s.revive("cp-1", "cp-2")
		s.await("the split", func(state *clusterstate.State) bool { return readout.Of(state.Ready).Reason == "EtcdSplit" })
		s.locked(func() {
			const file = "clusters/prod/cluster.yaml"
			s.fleet.bad[file] = strings.Replace(s.fleet.files()[file], "{name: prod}", "{name: prod, annotations: {ichor.maesh.dev/paused: a test}}", 1)
		})
		s.push("pause")
		s.await("the pause", func(state *clusterstate.State) bool { return readout.Of(state.Ready).Reason == "Paused" })
		newest := s.snapshotList()[0]
		s.sleep(30 * time.Minute)
		require.Equal(s.t, newest.Name, s.snapshotList()[0].Name)
	}, withBackups, unreported)
}

func TestExcluded_OtherComputerDoesNotAdviseStartingThem(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.handOver()
		s.restoreWithout("cp-1", "cp-2")
		s.switchComputer()
		s.awaitStatus("cp-1", "^Unreachable: .*the running etcd does not list it")
		s.sleep(5 * time.Minute)
		require.Contains(s.t, s.shownRemedies(), "if a restore has excluded it, keep it off")
		require.NotContains(s.t, s.shownRemedies(), "check its power")
	}, withBackups, unreported)
}

func TestExcluded_RebuildNeedsThemWiped(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.restoreWithout("cp-1", "cp-2")
		s.eraseEtcd("cp-3")
		s.sleep(5 * time.Minute)
		require.NotContains(s.t, s.shownRemedies(), "cluster bootstrap")

		s.locked(func() {
			s.want(s.cluster, "cp-4", schema.RoleControlPlane, true)
			s.want(s.cluster, "cp-5", schema.RoleControlPlane, true)
			delete(s.cluster.machines, "cp-1")
		})
		s.deleteFile("cp-2")
		s.sleep(5 * time.Minute)
		paused := s.awaitOperation(s.typed("ichor cluster bootstrap cp-3"), clusterstate.OperationPaused)
		require.Contains(s.t, display.Text(paused.Message), "cp-1 was last seen as an etcd member")
		require.Equal(s.t, 2, s.etcdCount())
	}, withBackups, unreported)
}

func TestExcluded_SecondExclusionAfterAnUnseenJoin(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		restoreWithoutTwo := func() {
			s.die("cp-1")
			s.die("cp-2")
			s.sleep(5 * time.Minute)
			require.True(s.t, s.restore(s.cluster, 0, ""))
			s.apply(nil)
		}
		s.requireApplied(clusterstate.ResultSuccess, "")
		restoreWithoutTwo()
		s.locked(func() { s.machine("cp-1").WipeEtcd(); s.machine("cp-2").WipeEtcd() })
		s.revive("cp-1", "cp-2")
		s.sleep(20 * time.Minute)
		restoreWithoutTwo()
		s.revive("cp-1", "cp-2")
		s.sleep(20 * time.Minute)
		s.apply(nil)
		require.Contains(s.t, statetest.Message(s.state().Ready), "running again on cp-1, cp-2")
		require.Equal(s.t, "cp-3", s.snapshotList()[0].Member)
	}, withBackups, withoutAgent, unreported)
}

func TestExcluded_MembersThatAnotherStateRenewed(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.awaitFirstSnapshot()
		s.handOver()
		require.True(s.t, s.restore(s.cluster, 0, ""))
		s.awaitOperation("op-1", clusterstate.OperationCompleted)
		s.awaitReady()
		s.die("cp-1")
		s.die("cp-2")
		s.switchComputer()
		s.sleep(5 * time.Minute)
		s.awaitOperation(s.typed("ichor node adopt cp-3"), clusterstate.OperationCompleted)
		require.True(s.t, s.restore(s.cluster, 0, ""))
		s.awaitOperation("op-2", clusterstate.OperationCompleted)
		s.revive("cp-1", "cp-2")
		s.sleep(15 * time.Minute)
		require.Contains(s.t, statetest.Message(s.state().Ready), "running again on cp-1, cp-2")
	}, withBackups, unreported)
}
