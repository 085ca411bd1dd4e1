package await

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/report/status"
)

func TestPace_SlowsDownOnlyWhileNothingHappens(t *testing.T) {
	var pace Pace
	start := time.Now()
	next := func(seconds int, reason string) time.Duration {
		status := &status.Status{Clusters: []status.ClusterStatus{{Reason: reason, Freshness: &status.Freshness{Running: seconds%2 == 0}}}}
		return pace.Next(status, start.Add(time.Duration(seconds)*time.Second))
	}
	require.Equal(t, time.Second, next(0, "Rebooting"))
	require.Equal(t, time.Second, next(4, "Rebooting"))
	require.Equal(t, 5*time.Second, next(5, "Rebooting"))
	require.Equal(t, time.Second, next(10, "Ready"))
}
