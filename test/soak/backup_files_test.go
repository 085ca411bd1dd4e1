package soak

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/backup/clustercopy"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

// awaitCopies waits until the copies have the given commits, and that of the applied one is proved current.
func (s *scenario) awaitCopies(applied, successful string) {
	s.t.Helper()
	ctx, destination := s.t.Context(), s.cluster.c.destination(s.w)
	require.True(s.t, s.until(5*time.Minute, func() bool {
		files, err := destination.Files(ctx, s.keys.Identities)
		if err != nil || files.Commit != applied {
			return false
		}
		good, err := destination.FilesAt(ctx, clustercopy.SuccessfulKey, s.keys.Identities)
		if err != nil || good.Commit != successful {
			return false
		}
		evidence, err := destination.FilesEvidence(ctx)
		require.NoError(s.t, err)
		freshness, _ := evidence.Compare(files.Version())
		return freshness == clustercopy.Current
	}))
}

// addRecipients commits a recipients.txt, and returns the commit once it is copied.
func (s *scenario) addRecipients() string {
	s.cluster.copyTo = s.keys.Recipient
	s.push("copy the files")
	s.requireSuccess()
	commit := s.w.git.Tip()
	s.awaitCopies(commit, commit)
	return commit
}

func TestBackup_ReplacesAnotherHistoryOnlyWhileItManages(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		commit := s.addRecipients()
		s.power(false, "cp-1")
		s.sleep(2 * time.Minute)
		other := clustercopy.Version{Origin: clustercopy.Origin{Commit: strings.Repeat("f", 40)}, Digest: "other"}
		require.NoError(s.t, s.cluster.c.destination(s.w).SwapFilesRecord(s.t.Context(), func(*clustercopy.Record) (clustercopy.Record, error) {
			return clustercopy.Record{Applied: other}, nil
		}))
		s.pushLive()
		s.await("the refusal", func(state *clusterstate.State) bool {
			return strings.Contains(statetest.Message(state.Backups[backupName].Ready), "not in this history")
		})
		files, err := s.cluster.c.destination(s.w).Files(s.t.Context(), s.keys.Identities)
		require.NoError(s.t, err)
		require.Equal(s.t, commit, files.Commit)

		s.power(true, "cp-1")
		s.settled(s.w.git.Tip())
		s.awaitCopies(s.w.git.Tip(), s.w.git.Tip())
	}, withBackups)
}

func TestBackup_KeepsFilesOfLastSuccessfulCommit(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		good := s.addRecipients()
		s.cluster.spoiled = model.SettingRefused
		s.push("a mistake")
		outcome, _ := s.settled(s.w.git.Tip())
		require.Equal(s.t, clusterstate.ResultFailure, outcome.Result)
		s.awaitCopies(s.w.git.Tip(), good)

		s.cluster.spoiled = ""
		s.pushLive()
		s.settled(s.w.git.Tip())
		s.awaitCopies(s.w.git.Tip(), s.w.git.Tip())
	}, withBackups)
}
