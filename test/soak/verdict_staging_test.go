package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Staging continues with its applied commit, which is the one that the follower waits for.
func TestVerdict_FollowerOutlastsALaterRefusalInStaging(t *testing.T) {
	t.Parallel()
	playWithStaging(t, func(s *scenario) {
		s.stagingCluster().reboot++ // This makes its rollout last.
		s.share(2)
		s.await("the wait", func(state *clusterstate.State) bool { return state.SharedWait != nil })
		file := "clusters/edge/cluster.yaml"
		require.Contains(s.t, s.fleet.files(), file)
		s.fleet.bad[file] = s.fleet.files()[file] + "  mistake: true\n"
		s.push("a mistake in staging")
		var needsPerson []status.Verdict
		require.True(s.t, s.until(time.Hour, func() bool {
			v := s.read().Verdict
			if v.NeedsPerson {
				needsPerson = append(needsPerson, v)
			}
			return v.Status == status.VerdictOK
		}))
		require.Empty(s.t, needsPerson)
	}, unreported)
}
