package reconcile

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
)

func TestStatus_ObservesOnlyWhileTheAgentIsDown(t *testing.T) {
	withAgingBench(t, func(t *testing.T, b *agingBench) {
		var failure error
		reader := status.StatusReader{Store: b.memory, Sealer: func(string) (*statefile.Sealer, error) { return nil, nil }}
		reader.Observe = func(_ context.Context, s *clusterstate.State) (*clusterstate.State, *clusterstate.Details, error) {
			s.Backups = map[string]*clusterstate.BackupState{}
			for _, name := range []string{"daily", "hourly", "suspended"} {
				s.Backups[name] = &clusterstate.BackupState{Ready: clusterstate.NewReadiness(clusterstate.Condition{Status: true, Reason: "Succeeded"}), LastSuccess: b.began}
			}
			return s, &clusterstate.Details{Backups: map[string]clusterstate.BackupSettings{
				"daily": {Schedule: "0 0 * * *"}, "hourly": {Schedule: "0 * * * *"}, "suspended": {Schedule: "0 * * * *", Suspended: true},
			}}, failure
		}
		readAfter := func(wait time.Duration) (status.ClusterStatus, map[string]string) {
			b.statusAfter(wait, 0)
			status, err := reader.Read(t.Context(), []string{"prod"})
			require.NoError(t, err)
			causes := map[string]string{}
			for _, p := range status.Clusters[0].Problems {
				causes[p.ID] = p.Cause
			}
			return status.Clusters[0], causes
		}
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		ended := make(chan error, 1)
		go func() { ended <- New(b.newAgent()).Run(ctx) }()
		c, _ := readAfter(time.Minute)
		require.False(t, c.Freshness.Observed)

		stop()
		require.NoError(t, <-ended)
		c, causes := readAfter(time.Second)
		require.True(t, c.Freshness.Observed)
		require.NotContains(t, causes, "agent/Unknown", "it may be restarting")

		c, causes = readAfter(2 * time.Hour)
		require.NotEqual(t, "Unknown", c.Health.Status)
		require.True(t, c.Freshness.AgentDown)
		require.Contains(t, causes["agent/Unknown"], "no agent is running")
		require.NotContains(t, causes, "backup/hourly")

		c, causes = readAfter(time.Hour)
		require.Equal(t, "Stale", c.Backups[1].Reason)
		require.Contains(t, causes["backup/hourly"], "overdue")
		require.NotContains(t, causes, "backup/daily")
		require.NotContains(t, causes, "backup/suspended")

		failure = errors.New("no identity")
		c, _ = readAfter(0)
		require.Equal(t, "Unknown", c.Health.Status)
	})
}
