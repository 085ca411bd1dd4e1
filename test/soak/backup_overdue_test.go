package soak

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/statefile/clusterstate"
)

func TestBackups_AttemptThatCannotFinishEnds(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.awaitFirstSnapshot()
		s.locked(func() { s.w.indexStuck = true })
		s.signBackup()
		began := time.Now()
		require.Contains(s.t, display.Text(s.awaitOperation("op-1", clusterstate.OperationPaused).Failure), "may remain as an unlisted snapshot")
		require.Less(s.t, time.Since(began), 12*time.Minute)
		s.locked(func() { s.w.indexStuck = false })
		s.awaitOperation("op-1", clusterstate.OperationCompleted)
	}, withBackups)
}

func TestBackups_OverdueIsReported(t *testing.T) {
	t.Parallel()
	for name, trouble := range map[string]func(*scenario){
		"the store fails": func(s *scenario) { s.locked(func() { s.w.bucketDown = true }) },
		"the store hangs": func(s *scenario) { s.locked(func() { s.w.bucketSilent = true }) },
		"a restore is stuck": func(s *scenario) {
			require.True(s.t, s.restore(s.cluster, 0, ""))
			s.await("the wipe", func(*clusterstate.State) bool { return s.machine("cp-1").DownBy != "" })
			s.power(false, "cp-1")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			play(t, 1, 0, func(s *scenario) {
				s.awaitFirstSnapshot()
				trouble(s)
				_, text := s.notices(30 * time.Minute)
				require.Contains(s.t, text, "backup "+backupName+" is overdue")
				require.Contains(s.t, fmt.Sprint(s.read().Problems), "backup "+backupName+" is overdue")
			}, withBackups)
		})
	}
}

func TestBackups_AreNotOverdueWhileTheClusterIsOff(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.awaitFirstSnapshot()
		s.awaitOperation(s.returnWithout(""), clusterstate.OperationCompleted)
		_, text := s.notices(10 * time.Minute)
		require.NotContains(s.t, text, "overdue")
	}, withBackups)
}

func TestBackups_OldAttemptOutlastsOneError(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.awaitFirstSnapshot()
		s.locked(func() { s.w.indexStuck = true })
		var name string
		s.await("a stored snapshot", func(state *clusterstate.State) bool {
			a := state.Backups[backupName].Attempt
			if a == nil || a.Problem == diag.None {
				return false
			}
			name = a.Snapshot.Name
			return true
		})
		back := time.Now().Add(time.Hour)
		s.w.foreground = func(ctx context.Context, next *process) {
			select {
			case <-time.After(time.Until(back)):
				_ = next.agent.Run(ctx)
			case <-ctx.Done():
			}
		}
		s.hosts[0].process.stop()
		s.sleep(time.Hour + 45*time.Second)
		s.locked(func() { s.w.indexStuck = false })
		s.sleep(5 * time.Minute)
		var listed []string
		for _, snapshot := range s.snapshotList() {
			listed = append(listed, snapshot.Name)
		}
		require.Contains(s.t, listed, name)
	}, withBackups, unreported)
}
