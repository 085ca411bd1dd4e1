package reconcile

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile"
)

// morePasses waits for three more passes over a cluster.
func (b *bench) morePasses(name string) ClusterReport {
	b.t.Helper()
	before := b.cluster(name).Passes.Count
	return b.until(name, func(c ClusterReport) bool { return c.Passes.Count >= before+3 })
}

func TestAgent_RedactsStoredMessages(t *testing.T) {
	const secret = "connection refused" // reported by every node of the bench
	b := newBench(t, "prod")
	b.run(func(c *Config) { c.Scrubber.Add(secret, "hidden") })
	b.until("prod", reason("OriginUnknown"))
	state := b.morePasses("prod").State
	require.Contains(t, state.Machines["prod-cp"].Ready.Message, ": (hidden)")

	writes := b.store.writes()
	b.morePasses("prod")
	require.Equal(t, writes, b.store.writes(), "a redacted message is not a change")

	// The gate, restores and backups write through the same handle.
	handle := b.agent.current()[0].state
	require.NoError(t, handle.Swap(t.Context(), func(s *statefile.State) error {
		s.Lock = &statefile.Lock{Holder: "test", Reason: secret}
		return nil
	}, statefile.Event{Action: "Test", Message: secret}))
	state, _ = handle.Known()
	stored, err := json.Marshal(state)
	require.NoError(t, err)
	require.NotContains(t, string(stored), secret)
}
