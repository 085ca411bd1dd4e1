package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/support/statetest"
)

// blame raises a CORRUPT alarm that names a machine's member.
func (s *scenario) blame(name string) {
	s.locked(func() { s.machine(name).Etcd.Raise(s.machine(name).Member, "CORRUPT") })
}

func (s *scenario) snapshotList() []backup.Snapshot {
	_, listed := s.listed(s.cluster.c)
	return listed
}

func (s *scenario) requireWritable() {
	s.locked(func() { require.False(s.t, s.cluster.c.ReadOnly()) })
}

func TestCorrupt_BlamedDataDisplacesNoSnapshot(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		controlPlanes int
		blame         func(*scenario)
	}{
		"the only member":   {1, func(s *scenario) { s.blame("cp-1") }},
		"the whole cluster": {3, func(s *scenario) { s.locked(func() { s.machine("cp-1").Etcd.Raise(0, "CORRUPT") }) }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			play(t, test.controlPlanes, 0, func(s *scenario) {
				s.sleep(35 * time.Minute)
				test.blame(s)
				s.sleep(time.Minute)
				good := s.snapshotList()
				s.sleep(time.Hour)
				require.Equal(s.t, good, s.snapshotList())
				require.Contains(s.t, statetest.Message(s.state().Backups[backupName].Ready), "the data of cp-1 may be damaged")
				require.Contains(s.t, s.shownRemedies(), "'ichor restore --live --cluster prod'")

				require.True(s.t, s.restore(s.cluster, 0, ""))
				done := s.awaitOperation("op-1", clusterstate.OperationCompleted)
				_, kept := s.preRestore()
				require.Contains(s.t, display.Text(done.Message), "stored as "+kept.Name)
				s.requireWritable()
				s.awaitReady()
			}, withBackups, unreported)
		})
	}
}

func TestCorrupt_SnapshotsComeFromTheOthers(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.awaitFirstSnapshot()
		s.blame("cp-1")
		s.sleep(45 * time.Minute)
		for _, snapshot := range s.snapshotList() {
			require.Equal(s.t, "cp-2", snapshot.Member)
		}
		require.True(s.t, s.restore(s.cluster, 0, ""))
		s.awaitOperation("op-1", clusterstate.OperationCompleted)
		s.requireWritable()
	}, withBackups, unreported)
}

func TestCorrupt_CopyOfBlamedSurvivorIsNoDefault(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.awaitFirstSnapshot()
		s.blame("cp-1")
		s.loseMajority()
		s.signBackup()
		paused := s.awaitOperation("op-1", clusterstate.OperationPaused)
		require.Regexp(s.t, `the data of cp-1 may be damaged.*'ichor restore --live --cluster prod`, display.Text(paused.Failure))
		require.False(s.t, s.snapshotList()[0].Copied)

		require.True(s.t, s.restoreWaiving(s.cluster, 0, "", true))
		s.awaitOperation("op-2", clusterstate.OperationCompleted)
		_, kept := s.preRestore()
		require.True(s.t, kept.Copied)
		s.requireWritable()
	}, withBackups, unreported)
}

func TestRestore_FailsIfEtcdRaisesAnAlarm(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.awaitFirstSnapshot()
		require.True(s.t, s.restore(s.cluster, 0, ""))
		s.await("the recovery", func(*clusterstate.State) bool { return len(s.cluster.c.Etcds) > 1 })
		s.locked(func() { s.machine("cp-1").Etcd.Raise(s.machine("cp-1").Member, "NOSPACE") })
		paused := s.awaitOperation("op-1", clusterstate.OperationPaused)
		require.Contains(s.t, display.Text(paused.Failure), "NOSPACE alarm and refuses writes")
		require.True(s.t, paused.Failure.Remedies()[0].Runs("ichor", "operation", "cancel"), display.Text(paused.Failure))

		s.control(s.cluster, paused, false, "")
		s.awaitOperation("op-1", clusterstate.OperationCancelled)
		s.sleep(5 * time.Minute)
		require.Contains(s.t, s.shownRemedies(), "'ichor etcd disarm cp-1")
	}, withBackups, unreported)
}
