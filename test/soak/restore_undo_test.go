package soak

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/test/model"
)

const undoTalos, undoFrom, undoTo = "v1.13.6", "v1.35.2", "v1.36.2"

// upgradeAndRevert upgrades Kubernetes by a minor version, writes a key, and reverts the commit.
func (s *scenario) upgradeAndRevert() {
	write := func(value string) {
		s.locked(func() { s.machine("cp-1").Etcd.Write(map[string]string{"/registry/configmaps/shop/day": value}) })
	}
	write("before")
	s.awaitFirstSnapshot()
	s.bump(undoTalos, undoTo)
	s.awaitUpgraded()
	write("after")
	s.bump(undoTalos, undoFrom)
	s.await("Ahead", func(state *clusterstate.State) bool { return hasCondition(state, "cp-1", "Ahead") })
	require.Contains(s.t, s.read().Sync.Message, "ichor restore --live --cluster prod --backup "+backupName+" --snapshot pre-upgrade")
}

// signUndo signs the restore that the status prints.
func (s *scenario) signUndo() {
	_, snapshots := s.listed(s.cluster.c)
	found, err := backup.Contents{Snapshots: snapshots}.FindPreUpgrade(undoFrom)
	require.NoError(s.t, err)
	nth := slices.IndexFunc(snapshots, func(other backup.Snapshot) bool { return other.Name == found.Name })
	require.True(s.t, s.restore(s.cluster, nth, ""))
}

// requireUndone requires the old version of every component, the old data, and a cluster at rest.
func (s *scenario) requireUndone() {
	s.requireResult(clusterstate.ResultSuccess)
	all := releasesOf(render.APIServer, render.ControllerManager, render.Scheduler, render.Proxy, render.Kubelet)
	require.NotContains(s.t, s.each(all), "v1.36")
	for _, version := range strings.Fields(s.each((*model.Machine).ServingRelease)) {
		require.Equal(s.t, undoFrom, version)
	}
	s.locked(func() {
		keys, err := s.machine("cp-1").Etcd.Read("/registry/configmaps/shop/")
		require.NoError(s.t, err)
		require.Equal(s.t, map[string]string{"/registry/configmaps/shop/day": "before"}, keys)
	})
	require.Equal(s.t, "Healthy", s.problems())
}

func TestRestore_UndoesKubernetesUpgrade(t *testing.T) {
	t.Parallel()
	for _, controlPlanes := range []int{1, 3} {
		play(t, controlPlanes, 2, func(s *scenario) {
			s.upgradeAndRevert()
			s.signUndo()
			require.Contains(s.t, display.Text(s.awaitOperation("op-1", clusterstate.OperationCompleted).Message), "Kubernetes was downgraded to "+undoFrom)
			s.requireUndone()
		}, withBackups, startingAt(undoTalos, undoFrom))
	}
}

func TestRestore_OfNewerDataDowngradesNothing(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.upgradeAndRevert()
		s.signBackup()
		s.awaitOperation("op-1", clusterstate.OperationCompleted)
		require.True(s.t, s.restore(s.cluster, 0, ""))
		s.awaitOperation("op-2", clusterstate.OperationCompleted)
		require.Equal(s.t, undoTo+" "+undoTo, s.each(releasesOf(render.Kubelet)))
		require.Equal(s.t, undoTo, s.each((*model.Machine).ServingRelease))
	}, withBackups, startingAt(undoTalos, undoFrom))
}

func TestKubeletTooNew_WorkerMissedTheRestore(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.upgradeAndRevert()
		s.signUndo()
		s.power(false, "w-2")
		s.awaitOperation("op-1", clusterstate.OperationCompleted)
		s.power(true, "w-2")
		s.await("the problem", func(state *clusterstate.State) bool { return hasCondition(state, "w-2", "KubeletTooNew") })
		s.sleep(10 * time.Minute)
		require.Contains(s.t, s.problems(), "KubeletTooNew")
		require.False(s.t, hasCondition(s.state(), "w-1", "KubeletTooNew"))

		const command = "ichor node adopt w-2 --cluster prod"
		require.Contains(s.t, s.shownRemedies(), command)
		request, err := parseCommand(command)
		require.NoError(s.t, err)
		s.awaitOperation(s.runRemedy(s.cluster, s.state(), remedy{command, request}), clusterstate.OperationCompleted)
		s.requireUndone()
	}, withBackups, startingAt(undoTalos, undoFrom))
}

func TestRestoreDowngrade_AgentKilled(t *testing.T) {
	t.Parallel()
	for name, controlPlanes := range map[string]int{"one control plane": 1, "three control planes": 3} {
		atEachPoint(t, "restore with a downgrade, "+name, 8, func(t *testing.T, n int) (killed bool) {
			play(t, controlPlanes, 1, func(s *scenario) {
				s.upgradeAndRevert()
				first := s.hosts[0].process
				s.signUndo()
				s.locked(func() { killAtEffect(first, n) })
				s.awaitOperation("op-1", clusterstate.OperationCompleted)
				killed = first.isDead()
				s.requireUndone()
			}, withBackups, startingAt(undoTalos, undoFrom))
			return killed
		})
	}
}

func TestRestoreDowngrade_ExcludedMachineIsReinstalled(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.upgradeAndRevert()
		s.die("cp-1")
		s.die("cp-2")
		s.sleep(5 * time.Minute)
		s.signUndo()
		s.awaitOperation("op-1", clusterstate.OperationCompleted)
		for _, name := range []string{"cp-2", "cp-1"} {
			s.revive(name)
			s.awaitStatus(name, "^MemberRemoved: .*a rejoin would repeat the upgrade")
			s.allowDelete(name)
			s.awaitOperation(s.follow("node remove "+name+" --cluster"), clusterstate.OperationCompleted)
			s.powerOn(name)
			s.approveNow(s.machine(name))
			s.awaitStatus(name, "^Ready")
		}
		s.requireUndone()
	}, withBackups, unreported, startingAt(undoTalos, undoFrom))
}
