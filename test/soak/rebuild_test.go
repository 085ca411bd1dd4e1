package soak

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
)

const startEmpty = "to start again with an empty cluster"

// eraseEtcd erases etcd's data on control planes, which keep their configs.
func (s *scenario) eraseEtcd(names ...string) {
	s.locked(func() {
		for _, name := range names {
			m := s.machine(name)
			m.WipeEtcd()
			m.PowerCycle()
			m.TouchedAt = time.Now()
		}
	})
	s.sleep(5 * time.Minute)
}

// rebuildAsPrinted follows the remedy that starts an empty cluster, without a pause between its steps.
func (s *scenario) rebuildAsPrinted() {
	r := &reader{scenario: s}
	status, text := r.look()
	for _, problem := range status.Problems {
		n := slices.IndexFunc(problem.Remedies, func(x jsonRemedy) bool { return x.When == startEmpty })
		if n < 0 {
			continue
		}
		for _, step := range problem.Remedies[n].Steps {
			require.NoError(s.t, r.take(step))
		}
		return
	}
	require.Fail(s.t, "the status offers no bootstrap", text)
}

func (s *scenario) etcdCount() (n int) {
	s.locked(func() { n = len(s.cluster.c.Etcds) })
	return n
}

// backUpLateKey stores a snapshot that has lateKey.
func (s *scenario) backUpLateKey() {
	s.awaitFirstSnapshot()
	s.locked(func() { s.machine("cp-1").Etcd.Write(map[string]string{lateKey: "written"}) })
	s.sleep(12 * time.Minute)
}

// lastBeforeRebuild returns the newest snapshot of the previous cluster.
func (s *scenario) lastBeforeRebuild() backup.Snapshot {
	_, listed := s.listed(s.cluster.c)
	return listed[slices.IndexFunc(listed, func(one backup.Snapshot) bool { return one.Time.Before(s.state().Bootstrap.At) })]
}

// position returns how many listed snapshots are newer than the named one, or -1.
func (s *scenario) position(name string) int {
	_, listed := s.listed(s.cluster.c)
	return slices.IndexFunc(listed, func(other backup.Snapshot) bool { return other.Name == name })
}

func TestRebuild_ThenRestoreThePreviousCluster(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		s.backUpLateKey()
		require.Contains(s.t, s.blockers("ichor cluster bootstrap cp-1"), "etcd still runs on cp-1, cp-2, cp-3")
		s.locked(func() {
			for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
				s.machine(name).PowerOff()
			}
		})
		for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
			s.resetToMaintenance(s.machine(name))
		}
		s.rebuildAsPrinted()
		require.Equal(s.t, 2, s.etcdCount())

		// The worker of the previous cluster has no Node until its kubelet restarts.
		s.awaitOperation(s.follow("node reboot w-1"), clusterstate.OperationCompleted)
		s.awaitReady()

		last := s.lastBeforeRebuild()
		s.sleep(2 * time.Hour)
		require.GreaterOrEqual(s.t, s.position(last.Name), keptSnapshots, "it outlives the retention")
		require.True(s.t, s.restore(s.cluster, s.position(last.Name), ""))
		s.await("the restore", func(state *clusterstate.State) bool { return state.LastRestore != nil })
		s.awaitReady()
		require.True(s.t, s.hasLateKey())
	}, withBackups, drilling("*/10 * * * *", "keepLast: 3, keepDaily: 0", "5 * * * *"))
}

func TestRebuild_NeedsASignatureAndEveryControlPlane(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.locked(func() { s.machine("cp-3").PowerOff(); s.machine("cp-3").TouchedAt = time.Now() })
		s.eraseEtcd("cp-1", "cp-2")
		require.NotContains(s.t, s.shownRemedies(), "cluster bootstrap")
		name := s.typed("ichor cluster bootstrap cp-1")
		require.Contains(s.t, display.Text(s.awaitOperation(name, clusterstate.OperationPaused).Message), "cp-3")

		s.locked(func() { s.machine("cp-3").PowerOn() })
		s.sleep(5 * time.Minute)
		s.control(s.cluster, s.operationNamed(name), true, "")
		s.sleep(5 * time.Minute)
		require.Contains(s.t, display.Text(s.awaitOperation(name, clusterstate.OperationPaused).Message), "cp-3 has etcd data")

		s.eraseEtcd("cp-3")
		s.sleep(time.Hour)
		require.Equal(s.t, 1, s.etcdCount())
		s.control(s.cluster, s.operationNamed(name), true, "")
		s.awaitOperation(name, clusterstate.OperationCompleted)
		s.awaitReady()

		s.eraseEtcd("cp-1", "cp-2", "cp-3")
		s.sleep(time.Hour)
		require.Equal(s.t, 2, s.etcdCount(), "the signature is spent")
	})
}

func TestRebuild_FormerMemberMustBeSeenWiped(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		former := s.machine("cp-3")
		s.locked(func() { former.PowerOff(); former.TouchedAt = time.Now() })
		s.eraseEtcd("cp-1", "cp-2")
		s.locked(func() { s.want(s.cluster, "cp-4", schema.RoleControlPlane, true) })
		s.deleteFile("cp-3")
		s.sleep(35 * time.Minute) // Discovery forgets it.
		name := s.typed("ichor cluster bootstrap cp-1")
		paused := s.awaitOperation(name, clusterstate.OperationPaused)
		require.Regexp(s.t, "cp-3 was last seen as an etcd member.*boot it into maintenance mode", display.Text(paused.Message))

		s.resetToMaintenance(former)
		s.control(s.cluster, paused, true, "")
		s.awaitOperation(name, clusterstate.OperationCompleted)
	})
}

func TestRebuild_AfterARestoreCreatesTheInitialManifests(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.awaitFirstSnapshot()
		require.True(s.t, s.restore(s.cluster, 0, ""))
		s.awaitOperation("op-1", clusterstate.OperationCompleted)
		s.eraseEtcd("cp-1")
		s.rebuildAsPrinted()
		s.awaitReady()
		require.Equal(s.t, allCreated, s.addons().Created)
	}, withBackups, withInitialManifests)
}

func TestRebuild_AgentKilled(t *testing.T) {
	t.Parallel()
	killEverywhere(t, "rebuilding a wiped cluster", func(t *testing.T, kill func(*scenario)) {
		play(t, 1, 0, func(s *scenario) {
			s.eraseEtcd("cp-1")
			s.locked(func() { kill(s) })
			s.rebuildAsPrinted()
			s.awaitReady()
			require.Equal(s.t, 2, s.etcdCount())
			require.Equal(s.t, allCreated, s.addons().Created)
		}, withInitialManifests)
	})
}

func TestLong_Rebuild_AWeekLater(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.backUpLateKey()
		s.eraseEtcd("cp-1")
		s.rebuildAsPrinted()
		s.awaitReady()
		last := s.lastBeforeRebuild()
		s.sleep(7*24*time.Hour - time.Hour)
		require.Positive(s.t, s.position(last.Name))
		s.sleep(2 * time.Hour)
		require.Equal(s.t, -1, s.position(last.Name))
		require.Equal(s.t, 2, s.etcdCount())
		require.True(s.t, readout.Of(s.state().Backups[backupName].Ready).Status)
		s.requireAtRest()
	}, withBackups, drilling("0 * * * *", "keepLast: 3, keepDaily: 0", "30 4 * * *"))
}
