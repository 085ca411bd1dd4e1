package steps

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
)

func TestSnapshotPhase(t *testing.T) {
	type request = clusterstate.BackupRequest
	now := time.Date(2026, 11, 30, 12, 0, 0, 0, time.UTC)
	in := &core.Input{Now: now, Timing: core.DefaultTiming()}
	old := now.Add(-in.Timing.ComeBack)
	for name, c := range map[string]struct {
		request *request
		want    snapshotPhase
	}{
		"no request":         {nil, snapshotDue},
		"requested":          {&request{Digest: "key", At: now}, snapshotPending},
		"another is running": {&request{Digest: "other", At: old, Started: old}, snapshotPending},
		"never started":      {&request{Digest: "key", At: old}, snapshotOverdue},
		"stored":             {&request{Digest: "key", Done: old, Stored: true}, snapshotStored},
		"another is stored":  {&request{Digest: "other", Done: now, Stored: true}, snapshotDue},
		"just failed":        {&request{Digest: "key", Done: now}, snapshotFailed},
		"failed long ago":    {&request{Digest: "key", Done: old}, snapshotDue},
	} {
		require.Equal(t, c.want, snapshotPhaseOf(in, c.request, "key"), name)
	}
}
