package reconcile

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/support/storetest"
)

// agingBench runs agents with real leases and default timing in virtual time.
type agingBench struct {
	*bench
	memory *storetest.Memory
	began  time.Time
	// writes counts all writes except those of the lease.
	writes atomic.Int64
}

type agingStore struct {
	objectstore.Store
	writes *atomic.Int64
}

func (s agingStore) Put(ctx context.Context, key string, data []byte, cond objectstore.If) (string, error) {
	if key != "leases/0.json" {
		s.writes.Add(1)
	}
	return s.Store.Put(ctx, key, data, cond)
}

func withAgingBench(t *testing.T, test func(*testing.T, *agingBench)) {
	synctest.Test(t, func(t *testing.T) {
		b := &agingBench{bench: newBench(t, "prod"), memory: storetest.NewMemory(), began: time.Now()}
		b.store.Store = agingStore{b.memory, &b.writes}
		test(t, b)
	})
}

// Now implements statefile.Clocks.
func (b *agingBench) Now() statefile.Instant {
	return statefile.Instant{Wall: time.Now(), Monotonic: time.Since(b.began), Boot: time.Since(b.began)}
}

func (b *agingBench) newAgent() Config {
	config := b.config()
	lease, err := statefile.NewLease(b.store, statefile.LeaseOptions{Holder: objectstore.NewNonce(), Clocks: b})
	require.NoError(b.t, err)
	config.Leases, config.Clocks, config.Timing, config.PollInterval = []ShardLease{lease}, b, core.DefaultTiming(), time.Minute
	return config
}

// statusAfter reads the status as `ichor status` does.
func (b *agingBench) statusAfter(wait, maxAge time.Duration) status.ClusterStatus {
	time.Sleep(wait)
	synctest.Wait()
	status, err := status.StatusReader{Store: b.memory, MaxAge: maxAge,
		Sealer: func(string) (*statefile.Sealer, error) { return nil, errors.New("no identity") }}.Read(b.t.Context(), []string{"prod"})
	require.NoError(b.t, err)
	return status.Clusters[0]
}

func noIdentity() (*sealed.Identities, error) { return nil, errors.New("the file is gone") }

func TestStatus_ExpiresAfterLastHeartbeat(t *testing.T) {
	withAgingBench(t, func(t *testing.T, b *agingBench) {
		_, stop := start(b.newAgent())
		defer stop()
		b.statusAfter(time.Minute, 0)
		writes := b.writes.Load()
		idle := b.statusAfter(5*time.Minute, 0)
		require.Equal(t, "OriginUnknown", idle.Reason)
		require.LessOrEqual(t, idle.Freshness.AgeSeconds, int64(5))
		require.Equal(t, writes, b.writes.Load(), "an idle agent writes only its lease")

		b.store.fail(objectstore.ErrUnavailable) // to a reader, the same as a killed agent
		require.False(t, b.statusAfter(50*time.Second, 0).Freshness.Stale)
		require.True(t, b.statusAfter(0, 30*time.Second).Freshness.Stale)
		dead := b.statusAfter(10*time.Second, 0)
		require.Equal(t, "Unknown", dead.Reason)
		require.Equal(t, "Unknown", dead.Machines[0].Reason)
		require.Contains(t, dead.Freshness.Problem, "last heartbeat")
		require.False(t, b.statusAfter(0, time.Hour).Freshness.Stale)

		b.store.fail(nil)
		require.False(t, b.statusAfter(15*time.Second, 0).Freshness.Stale)
		stop()
		require.Equal(t, "Unknown", b.statusAfter(time.Minute, 0).Reason, "an agent that was stopped")
	})
}

// hangingNodes stop answering, regardless of deadlines, while hang is set.
type hangingNodes struct {
	gate.Nodes
	hang *atomic.Bool
}

func (n hangingNodes) Observe(ctx context.Context, target talos.Target) talos.Observation {
	for n.hang.Load() {
		time.Sleep(time.Second)
	}
	return n.Nodes.Observe(ctx, target)
}

func TestStatus_ExpiresWhileLeaseIsHeld(t *testing.T) {
	withAgingBench(t, func(t *testing.T, b *agingBench) {
		var fail, hang atomic.Bool
		config := b.newAgent()
		config.OpenNodes = func(*secretbundle.Bundle) gate.Nodes { return hangingNodes{silentNodes{looks: &b.looks}, &hang} }
		config.Identities = func() (*sealed.Identities, error) {
			if fail.Load() {
				return noIdentity()
			}
			return b.key.Identities, nil
		}
		agent, stop := start(config)
		defer stop()
		for want, fault := range map[string]*atomic.Bool{"IdentityUnusable": &fail, "has not reconciled": &hang} {
			require.False(t, b.statusAfter(time.Minute, 0).Freshness.Stale)
			fault.Store(true)
			current, served := b.statusAfter(time.Minute, 0), agent.Report().Clusters[0].Status(time.Now())
			fault.Store(false)
			require.Equal(t, "Unknown", current.Health.Status)
			require.Equal(t, status.VerdictFault, current.Verdict.Status)
			require.Contains(t, current.Freshness.Problem, want)
			require.Equal(t, current.Freshness, served.Freshness)
		}
	})
}

func TestStatus_KeepsItsAgeAcrossRestarts(t *testing.T) {
	withAgingBench(t, func(t *testing.T, b *agingBench) {
		_, stop := start(b.newAgent())
		b.statusAfter(5*time.Minute, 0)
		stop()
		for _, stale := range []bool{false, false, true} {
			config := b.newAgent()
			config.Identities = noIdentity
			_, stop := start(config)
			status := b.statusAfter(25*time.Second, 0)
			stop()
			require.Equal(t, stale, status.Freshness.Stale)
		}
	})
}

func TestStatus_AfterAgentOnce(t *testing.T) {
	withAgingBench(t, func(t *testing.T, b *agingBench) {
		_, err := New(b.newAgent()).Once(t.Context())
		require.NoError(t, err)
		require.Equal(t, &status.Freshness{ConfirmedAt: status.OptionalTime(b.began), AgeSeconds: 3600, Once: true}, b.statusAfter(time.Hour, 0).Freshness)
		require.Equal(t, "Unknown", b.statusAfter(0, time.Minute).Reason)

		config := b.newAgent()
		config.Identities = noIdentity
		_, err = New(config).Once(t.Context())
		require.NoError(t, err)
		require.Equal(t, "Unknown", b.statusAfter(0, 0).Reason, "a run that observed nothing confirms nothing")
	})
}
