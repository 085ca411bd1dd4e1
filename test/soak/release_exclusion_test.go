package soak

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/support/statetest"
)

// TestLong_Excluded_RestoreOfAnEarlierRelease finishes a stored restore without cp-2 and cp-3,
// which records nothing about them.
func TestLong_Excluded_RestoreOfAnEarlierRelease(t *testing.T) {
	t.Parallel()
	f, keys := readReleaseFixture(t, "testdata/releases/e367bf50-exclusion.json.zst")
	require.NotEmpty(t, f.Checkpoints)
	for _, p := range f.Checkpoints {
		t.Run(p.Name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { finishExcludingRestore(t, keys, p) })
		})
	}
}

func finishExcludingRestore(t *testing.T, keys *Keys, p *checkpoint) {
	r, c := newFixtureRun(t, keys, "current")
	p.loadStorage(r.w)
	p.loadCluster(t, r.w, c)
	s := &scenario{run: r, t: t, cluster: &wantedCluster{c: c, endpoint: "10.0.1.10", count: 3, reboots: "automatic", backups: true,
		machines: map[string]*wantedMachine{}}}
	for _, m := range c.Machines {
		m.Dead = !m.Powered
	}
	want := expectedCalls(t, r.w, p)
	var calls []string
	r.w.hand = func(ctx context.Context, session *session, call taken, send func(context.Context) error) error {
		r.locked(func() { calls = append(calls, describeCall(session.Machine, call)) })
		return send(ctx)
	}
	defer startFixtureRun(t, r)()
	s.awaitOperation(p.Operation, clusterstate.OperationCompleted)
	r.locked(func() { require.ElementsMatch(t, want, calls) })
	s.requireKeptOff("cp-2", "cp-3")

	s.revive("cp-2", "cp-3")
	s.awaitStatus("cp-3", "^MemberRemoved: a restore excluded cp-3")
	s.await("the split", func(state *clusterstate.State) bool { return readout.Of(state.Ready).Reason == "EtcdSplit" })
	require.Contains(t, statetest.Message(s.state().Ready), "is running again on cp-2, cp-3, and the current one is on cp-1")
	require.Contains(t, s.shownRemedies(), "'ichor etcd rejoin cp-2")
	r.locked(func() { require.Empty(t, r.w.monitor.broken) })
}
