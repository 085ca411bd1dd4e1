package status_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/test/support/storetest"
)

// skewedStore is an S3 store whose reader's clock is an hour ahead of the server's.
type skewedStore struct{ objectstore.Store }

func (skewedStore) Skew() time.Duration { return time.Hour }

func TestFreshness_SkewedClocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := skewedStore{storetest.NewMemory()}
		lease := `{"schemaVersion":1,"shard":0,"holder":"a","token":1,"generation":1,"nonce":"n","renewedAt":"AT"}`
		_, err := store.Put(t.Context(), "leases/0.json", []byte(strings.Replace(lease, "AT", status.OptionalTime(time.Now().Add(-time.Hour)), 1)), objectstore.If{})
		require.NoError(t, err)
		heartbeat, err := statefile.ReadHeartbeat(t.Context(), store, 0, "prod")
		require.NoError(t, err)
		require.False(t, heartbeat.Current, "a lease alone confirms no cluster")

		progress := `{"schemaVersion":1,"token":1,"clusters":{"prod":{"current":true}}}`
		_, err = store.Put(t.Context(), "leases/0.progress.json", []byte(progress), objectstore.If{})
		require.NoError(t, err)
		heartbeat, err = statefile.ReadHeartbeat(t.Context(), store, 0, "prod")
		require.NoError(t, err)
		require.EqualValues(t, 7, status.FreshnessOf(&clusterstate.State{}, heartbeat, time.Now().Add(time.Hour+7*time.Second)).AgeSeconds)
	})
}

func TestFreshness_OutdatedAgent(t *testing.T) {
	heartbeat := statefile.Heartbeat{Lease: statefile.LeaseStatus{Held: true}, RenewedAt: time.Now()}
	heartbeat.Problem = "StateNewer: cannot manage prod"
	require.NotContains(t, status.FreshnessOf(&clusterstate.State{}, heartbeat, time.Now()).Problem, "upgrade the agent")
	heartbeat.Outdated = true
	require.Contains(t, status.FreshnessOf(&clusterstate.State{}, heartbeat, time.Now()).Problem, "upgrade the agent")
}
