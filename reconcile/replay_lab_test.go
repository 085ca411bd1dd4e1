//go:build !unit

package reconcile

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/test/support/decidetest"
	"ichor.maesh.dev/test/support/fleettest"
)

// object reads an object of the store as it is.
func (l *lab) object(key string) []byte {
	l.t.Helper()
	object, err := l.store.Get(context.Background(), key, "")
	require.NoError(l.t, err)
	return object.Data
}

func (l *lab) put(key string, data []byte) {
	l.t.Helper()
	_, err := l.store.Put(context.Background(), key, data, objectstore.If{})
	require.NoError(l.t, err)
}

// handle is the state as a person's command opens it.
func (l *lab) handle(writer string) *statefile.Cluster {
	l.t.Helper()
	sealer := fleettest.Sealer(l.fleet.bundle)
	cluster, err := statefile.OpenCluster(l.store, statefile.Options{Name: "prod", Sealer: sealer, WriterID: writer})
	require.NoError(l.t, err)
	return cluster
}

func reasonIs(reason string) func(Report) bool {
	return func(r Report) bool { return len(r.Clusters) > 0 && r.Clusters[0].Ready.Reason == reason }
}

func TestNoStateOfThePastBringsAnOperationBack(t *testing.T) {
	t.Parallel()
	onModel(t, 1, 1, func(t *testing.T, l *lab) {
		l.run(l.config("agent-1"), allReady)
		yesterday := l.object("prod/state.json")
		l.push("today", "ichor-operation@prod", fleettest.NodeAction("w-1", l.uuid("w-1"), "reboot"))
		reboots := 0
		config := l.config("agent-2")
		l.runUntilKilled(config, func(Report) bool { return false }, func(point string) bool { return point == "after Reboot w-1" })
		midway := l.object("prod/state.json")
		require.Equal(t, clusterstate.OperationCompleted, l.phaseOf(l.run(l.config("agent-3"), inPhase("today", clusterstate.OperationCompleted)), "today"))
		reboots++
		require.Equal(t, reboots, l.accepted("Reboot")["w-1"])

		step(t, "yesterday's state is seen, and accepted it begins nothing that was begun", func(t *testing.T) {
			l.put("prod/state.json", yesterday)
			report := l.run(l.config("agent-4"), reasonIs("StateRolledBack"))
			require.True(t, reasonIs("StateRolledBack")(report), "%v", report.Problems())
			_, err := l.handle("person").Accept(context.Background(), "alice", "a test")
			require.NoError(t, err)
			report = l.run(l.config("agent-5"), inPhase("today", clusterstate.OperationRefused))
			op := decidetest.OperationNamed(report.Clusters[0].State, "today")
			require.Equal(t, "AlreadyRan", op.Refusal, "%s: %s", op.Phase, display.Text(op.Message))
			require.Equal(t, reboots, l.accepted("Reboot")["w-1"])
		})
		step(t, "a state from the middle of an operation is paused by its acceptance", func(t *testing.T) {
			l.put("prod/state.json", midway)
			_, err := l.handle("person").Accept(context.Background(), "alice", "a test")
			require.NoError(t, err)
			report := l.run(l.config("agent-6"), inPhase("today", clusterstate.OperationPaused))
			op := decidetest.OperationNamed(report.Clusters[0].State, "today")
			require.Equal(t, clusterstate.OperationPaused, op.Phase)
			require.Contains(t, display.Text(op.Failure), "the state was rolled back")
			require.Nil(t, report.Clusters[0].State.Lock)
			require.Equal(t, reboots, l.accepted("Reboot")["w-1"])
		})
		step(t, "a lost state skips what is there", func(t *testing.T) {
			require.NoError(t, l.store.Delete(context.Background(), "prod/state.json"))
			report := l.run(l.config("agent-7"), inPhase("today", clusterstate.OperationSkipped))
			require.Equal(t, clusterstate.OperationSkipped, l.phaseOf(report, "today"))
			require.Equal(t, clusterstate.OriginLost, report.Clusters[0].State.Origin)
			require.Equal(t, reboots, l.accepted("Reboot")["w-1"])
		})
		step(t, "and run by name all the same it is refused, since it ran", func(t *testing.T) {
			require.NoError(t, l.store.Delete(context.Background(), "prod/state.json"))
			config := l.config("agent-8")
			config.RunExisting = []string{"today"}
			report := l.run(config, inPhase("today", clusterstate.OperationRefused))
			require.Equal(t, "AlreadyRan", decidetest.OperationNamed(report.Clusters[0].State, "today").Refusal)
			require.Equal(t, reboots, l.accepted("Reboot")["w-1"])
		})
		step(t, "a file of the inbox is as good as one of Git", func(t *testing.T) {
			text := decidetest.OperationText("by-inbox", l.id(), l.clock.Now().Add(-time.Minute), time.Hour, fleettest.NodeAction("w-1", l.uuid("w-1"), "reboot"))
			require.NoError(t, statefile.PutInbox(context.Background(), l.store, "prod", "by-inbox", []byte(text), l.alice.Sign(text, "ichor-operation@prod")))
			require.NoError(t, statefile.PutInbox(context.Background(), l.store, "prod", "forged", []byte(strings.ReplaceAll(text, "by-inbox", "forged")),
				decidetest.NewSigner(t).Sign(text, "ichor-operation@prod")))
			config := l.config("agent-9")
			config.Inbox = func(ctx context.Context, cluster string) ([]statefile.InboxFile, bool, error) {
				return statefile.ReadInbox(ctx, l.store, cluster, time.Time{})
			}
			report := l.run(config, func(r Report) bool {
				return inPhase("by-inbox", clusterstate.OperationCompleted)(r) && inPhase("forged", clusterstate.OperationRefused)(r)
			})
			require.Equal(t, clusterstate.OperationCompleted, l.phaseOf(report, "by-inbox"))
			require.Equal(t, "SignatureWrong", decidetest.OperationNamed(report.Clusters[0].State, "forged").Refusal)
			reboots++
			require.Equal(t, reboots, l.accepted("Reboot")["w-1"])
		})
		step(t, "two agents that both believe to hold the lease reboot it once", func(t *testing.T) {
			l.run(l.config("between"), allReady)
			l.push("both", "ichor-operation@prod", fleettest.NodeAction("w-1", l.uuid("w-1"), "reboot"))
			var group sync.WaitGroup
			for _, writer := range []string{"agent-10", "agent-11"} {
				config := l.config(writer)
				group.Go(func() {
					l.run(config, func(r Report) bool { return over(r, "both") || reasonIs("OtherWriter")(r) })
				})
			}
			group.Wait()
			report := l.run(l.config("agent-12"), inPhase("both", clusterstate.OperationCompleted))
			require.Equal(t, clusterstate.OperationCompleted, l.phaseOf(report, "both"), "%v", report.Problems())
			reboots++
			require.Equal(t, reboots, l.accepted("Reboot")["w-1"])
		})
		step(t, "a refusal while the signers are unreadable survives their repair and a restart", func(t *testing.T) {
			l.run(l.config("between-again"), allReady)
			l.push("waits", "ichor-operation@prod", fleettest.NodeAction("w-1", l.uuid("w-1"), "reboot"))
			config := l.config("agent-13")
			config.Signers = func() (*operation.AllowedSigners, error) { return nil, errors.New("allowed_signers:3: nonsense") }
			report := l.run(config, inPhase("waits", clusterstate.OperationRefused))
			op := decidetest.OperationNamed(report.Clusters[0].State, "waits")
			require.Equal(t, "SignersUnreadable", op.Refusal)
			require.Contains(t, display.Text(op.Message), "allowed_signers:3: nonsense")
			l.push("second-try", "ichor-operation@prod", fleettest.NodeAction("w-1", l.uuid("w-1"), "reboot"))
			report = l.run(l.config("agent-14"), inPhase("second-try", clusterstate.OperationCompleted))
			require.Equal(t, clusterstate.OperationRefused, l.phaseOf(report, "waits"))
			require.Equal(t, reboots+1, l.accepted("Reboot")["w-1"])
		})
	})
}

func (l *lab) phaseOf(r Report, name string) clusterstate.OperationPhase {
	l.t.Helper()
	for _, c := range r.Clusters {
		if op := decidetest.OperationNamed(c.State, name); op != nil {
			return op.Phase
		}
	}
	return ""
}
