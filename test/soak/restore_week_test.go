package soak

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/statefile/clusterstate"
)

// restoreWithoutQuorum loses a write to a restore, and returns its only copy and the date that the result promises for it.
func (s *scenario) restoreWithoutQuorum() (kept backup.Snapshot, until time.Time) {
	s.loseMajority()
	require.True(s.t, s.restore(s.cluster, 0, ""))
	done := s.awaitOperation("op-1", clusterstate.OperationCompleted)
	require.False(s.t, s.hasLateKey())
	_, kept = s.preRestore()
	printed := regexp.MustCompile(kept.Name + `, which is kept until at least (\S+Z)`).FindStringSubmatch(display.Text(done.Message))
	require.NotNil(s.t, printed, display.Text(done.Message))
	until, err := time.Parse(time.RFC3339, printed[1])
	require.NoError(s.t, err)
	require.WithinDuration(s.t, kept.Time.Add(undoPeriod), until, 0)
	return kept, until
}

func (s *scenario) lists(name string) bool {
	return slices.ContainsFunc(s.snapshotList(), func(one backup.Snapshot) bool { return one.Name == name })
}

// drilling replaces the backup's schedule, its recent and daily retention, and the schedule of its drills.
func drilling(schedule, retention, drill string) func(*scenario) {
	return func(s *scenario) {
		const file = "clusters/prod/backup.yaml"
		text := strings.NewReplacer("*/10 * * * *", schedule, "keepLast: 3, keepDaily: 0", retention).Replace(s.fleet.files()[file])
		s.fleet.bad[file] = text + "  drill: {schedule: '" + drill + "'}\n"
	}
}

func TestOnlyCopy_OutlivesRetention(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		kept, _ := s.restoreWithoutQuorum()
		s.sleep(2 * time.Hour)
		s.locked(func() { require.Empty(s.t, s.w.monitor.broken) })
		require.True(s.t, s.lists(kept.Name))
		require.LessOrEqual(s.t, len(s.snapshotList()), keptSnapshots+2, "retention also keeps the newest drilled one")

		s.locked(func() {
			s.w.monitor.deletes(s.hosts[0].process, s.cluster.c, kept.Name)
			require.Len(s.t, s.w.monitor.broken, 1)
			require.Contains(s.t, s.w.monitor.broken[0], "the last copy of what a restore of prod erased")
			s.w.monitor.broken = nil
		})
	}, withBackups, drilling("*/10 * * * *", "keepLast: 3, keepDaily: 0", "*/30 * * * *"))
}

func TestLong_OnlyCopy_WeekAfterRestore(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		kept, until := s.restoreWithoutQuorum()
		s.sleep(time.Until(until) - time.Hour)
		require.True(s.t, s.lists(kept.Name))
		require.LessOrEqual(s.t, len(s.snapshotList()), 12, "retention has run")

		nth, _ := s.preRestore()
		require.True(s.t, s.restore(s.cluster, nth, ""))
		s.awaitOperation("op-2", clusterstate.OperationCompleted)
		require.True(s.t, s.hasLateKey())

		s.sleep(26 * time.Hour)
		require.False(s.t, s.lists(kept.Name), "it expires once the restored etcd has passed a drill")
	}, withBackups, drilling("0 * * * *", "keepLast: 3, keepDaily: 30", "30 4 * * *"))
}
