package statefile_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	testclock "k8s.io/utils/clock/testing"

	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/test/support/storetest"
)

// distantStore takes a second for each read, and counts the reads of events.
type distantStore struct {
	objectstore.Store
	events atomic.Int32
}

func (s *distantStore) Get(ctx context.Context, key, known string) (*objectstore.Object, error) {
	if strings.Contains(key, "/audit/") {
		s.events.Add(1)
	}
	time.Sleep(time.Second)
	return s.Store.Get(ctx, key, known)
}

// appendEvents adds events that belong to no operation, and writes their objects.
func appendEvents(t *testing.T, cluster *statefile.Cluster, count int) {
	t.Helper()
	require.NoError(t, cluster.AppendAudit(t.Context(), make([]statefile.Event, count)...))
	require.NoError(t, cluster.FlushAudit(t.Context()))
}

func TestWalkAudit_ReadsInParallelAndOnePageAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		memory := storetest.NewMemory()
		cluster := create(t, memory, "first")
		appendEvents(t, cluster, 2499)
		require.NoError(t, cluster.Swap(t.Context(), observe("abc"))) // The events leave the state.
		memory.Tamper(event(1001), nil)

		store, began := &distantStore{Store: memory}, time.Now()
		var visited int32
		var last uint64
		report, err := statefile.WalkAudit(t.Context(), store, testSealer(t), "prod", func(e statefile.Event) {
			require.Greater(t, e.Sequence, last)
			require.LessOrEqual(t, store.events.Load()-visited, int32(1000), "events in memory")
			last = e.Sequence
			visited++
		})
		require.NoError(t, err)
		require.Equal(t, &statefile.AuditReport{Count: 2499, Checked: true, Problems: []string{event(1001) + " is missing"}}, report)
		require.EqualValues(t, 2499, visited)
		require.LessOrEqual(t, time.Since(began), 50*time.Second, "one second for each request in sequence")
	})
}

func TestVerifyAudit_ComparesPendingEventsWithTheirObjects(t *testing.T) {
	store := storetest.NewMemory()
	appendEvents(t, create(t, store, "first"), 4)
	store.Tamper(event(3), nil)
	other, err := statefile.EncodeRecord(testSealer(t), event(5), 5, objectstore.NewNonce(), []byte(`{"sequence":5}`))
	require.NoError(t, err)
	store.Tamper(event(5), other)

	report, err := statefile.VerifyAudit(t.Context(), store, testSealer(t), "prod")
	require.NoError(t, err)
	require.Len(t, report.Events, 5)
	require.Equal(t, 1, report.Waiting)
	require.Len(t, report.Problems, 3)
	for n, want := range []string{event(5) + " differs from", event(5) + " does not follow", "(5) does not match the state"} {
		require.Contains(t, report.Problems[n], want)
	}
}

func TestVerifyRecentAudit_ChecksOnlyTheEnd(t *testing.T) {
	store := storetest.NewMemory()
	withEvents(t, store)
	store.Tamper(event(2), []byte("forged"))
	store.Tamper(event(4), nil)
	report, err := statefile.VerifyRecentAudit(t.Context(), store, testSealer(t), "prod", 4)
	require.NoError(t, err)
	require.Equal(t, []string{event(4) + " is missing"}, report.Problems)
	require.Len(t, report.Events, 3)
}

func TestOperationEvents_ReadsNoFurtherBackThanTheOperation(t *testing.T) {
	for _, setBack := range []bool{false, true} {
		t.Run(fmt.Sprint("clock set back: ", setBack), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				memory, clock := storetest.NewMemory(), testclock.NewFakeClock(noon)
				cluster, err := statefile.OpenCluster(memory, statefile.Options{Name: "prod", Sealer: testSealer(t), WriterID: "first", Clock: clock})
				require.NoError(t, err)
				require.NoError(t, cluster.Create(t.Context(), &clusterstate.State{}))
				appendEvents(t, cluster, 1000)
				record := func(action string) {
					require.NoError(t, cluster.AppendAudit(t.Context(), statefile.Event{Action: action, Operation: "digest"}))
				}
				firstSeen := noon.Add(3 * time.Hour)
				clock.SetTime(firstSeen)
				record("OperationAccepted")
				clock.Step(time.Hour)
				if setBack {
					clock.SetTime(noon)
					_, err := cluster.Accept(t.Context(), "alice", "the clock was ahead")
					require.NoError(t, err)
					_, err = cluster.TakeOver(t.Context())
					require.NoError(t, err)
				}
				appendEvents(t, cluster, 100)
				record("OperationStep")
				record("OperationCompleted")
				memory.Tamper(event(int(load(t, cluster).Audit.Sequence)), nil) // The last is only in the state.

				store := &distantStore{Store: memory}
				events, err := statefile.OperationEvents(t.Context(), store, testSealer(t), "prod", "digest", firstSeen)
				require.NoError(t, err)
				var actions []string
				for _, e := range events {
					actions = append(actions, e.Action)
				}
				require.Equal(t, []string{"OperationAccepted", "OperationStep", "OperationCompleted"}, actions)
				require.LessOrEqual(t, store.events.Load(), int32(128))
			})
		})
	}
}
