package reconcile

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile"
)

func TestLeases_BoundAgeWhateverTheMachinesClock(t *testing.T) {
	start := time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC)
	for _, skew := range []time.Duration{0, time.Hour, -time.Hour} {
		var leases nodeLeases
		age := func(now, renewed time.Duration) time.Duration {
			at := statefile.Instant{Monotonic: now * time.Second, Wall: start.Add(now * time.Second)}
			node := kube.Node{UID: "uid", Heartbeat: start.Add(renewed*time.Second + skew)}
			return leases.Update(&core.KubernetesView{Nodes: map[string]kube.Node{"w-1": node}}, at, at)["uid"]
		}
		require.GreaterOrEqual(t, age(4, 0), 4*time.Second)
		require.GreaterOrEqual(t, age(8, 0), 8*time.Second)
		require.Equal(t, 4*time.Second, age(12, 10), "renewed since the previous read")
		require.Nil(t, leases.Update(&core.KubernetesView{Problem: "down"}, statefile.Instant{}, statefile.Instant{}))
		require.Equal(t, 52*time.Second, age(60, 10))
	}
}
