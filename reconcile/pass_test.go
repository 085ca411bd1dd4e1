package reconcile

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	clocktesting "k8s.io/utils/clock/testing"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/support/decidetest"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/storetest"
)

// restingFleet is an agent over one cluster that needs nothing, and a clock that the test turns.
type restingFleet struct {
	*settledAgent
	world *settledWorld
	store *countingStore
	clock *clocktesting.FakeClock
	// listed counts listings of the inbox.
	listed int
}

func newRestingFleet(t *testing.T) *restingFleet {
	t.Helper()
	f := &restingFleet{store: &countingStore{Store: storetest.NewMemory()}, clock: clocktesting.NewFakeClock(time.Date(2026, 11, 30, 12, 0, 0, 0, time.UTC))}
	f.world = newSettledWorld(t, 1, 4, objectstore.LocationHash(f.store))
	f.settledAgent = f.world.newAgent(t, f.store, Config{Leases: []ShardLease{&heldLease{token: 1}}, Clock: f.clock, Clocks: statefile.SystemClocks(),
		Bell: statefile.NewBell(f.store).Rings,
		Inbox: func(ctx context.Context, cluster string) ([]statefile.InboxFile, bool, error) {
			f.listed++
			return statefile.ReadInbox(ctx, f.store, cluster, time.Time{})
		}})
	f.settle(t, context.Background())
	for range 5 {
		if f.passes(context.Background()); f.worker().idle {
			return f
		}
	}
	t.Fatal("the passes find something to do again and again")
	return nil
}

func (f *restingFleet) worker() *worker { return f.agent.current()[0] }

func TestAPassThatFindsNothingToDoAsksTheStoreForNothing(t *testing.T) {
	f := newRestingFleet(t)
	reads, writes := f.store.reads.Load(), f.store.writes.Load()
	for range 3 {
		f.clock.Step(15 * time.Second)
		f.passes(context.Background())
	}
	require.Equal(t, reads, f.store.reads.Load())
	f.clock.Step(15 * time.Second)
	f.passes(context.Background())
	require.Equal(t, reads+2, f.store.reads.Load(), "the state and the bell, once a minute")
	require.Equal(t, writes, f.store.writes.Load())
	require.True(t, f.worker().report().Ready.Status)
}

func TestWhatIsToBeDoneRestsOnTheStateInTheStoreAndNotOnMemory(t *testing.T) {
	f := newRestingFleet(t)
	ctx := context.Background()
	bundle := f.world.bundles["c-0"]
	sealer := fleettest.Sealer(bundle)
	other, err := statefile.OpenCluster(f.store, statefile.Options{Name: "c-0", Sealer: sealer, WriterID: "a restore by hand"})
	require.NoError(t, err)
	_, err = other.TakeOver(ctx)
	require.NoError(t, err)
	require.NoError(t, other.Swap(ctx, func(s *clusterstate.State) error {
		s.Lock = &clusterstate.Lock{Holder: "somebody else", Reason: diag.New("a test")}
		return nil
	}))
	writes := f.store.writes.Load()
	f.clock.Step(15 * time.Second)
	f.passes(ctx)
	require.True(t, f.worker().report().Ready.Status, "nothing is to be done, and nobody asked")

	seen := f.world.nodes[bundle.ClusterID()].seen
	seen["w-3"] = talos.Observation{Problem: "no answer"}
	f.clock.Step(15 * time.Second)
	f.passes(ctx)
	require.Equal(t, "OtherWriter", f.worker().report().Ready.Reason, "a machine is away, and that is to be written down")
	require.Equal(t, writes, f.store.writes.Load())
}

func TestAnInboxIsListedWhenSomebodyRang(t *testing.T) {
	f := newRestingFleet(t)
	ctx := context.Background()
	listed := f.listed
	for range 8 {
		f.clock.Step(15 * time.Second)
		f.passes(ctx)
	}
	require.Equal(t, listed, f.listed, "nobody rang")

	require.NoError(t, statefile.PutInbox(ctx, f.store, "c-0", "reboot-w-0", []byte("no operation"), []byte("no signature")))
	f.clock.Step(time.Minute)
	f.passes(ctx)
	require.Equal(t, listed+1, f.listed)
	require.Len(t, f.worker().operations.inbox.files, 1)

	_, err := f.store.Put(ctx, statefile.InboxKey("c-0", "by-hand"), []byte("no operation"), objectstore.IfAbsent())
	require.NoError(t, err)
	f.clock.Step(time.Hour)
	f.passes(ctx)
	require.Equal(t, listed+2, f.listed, "files that are put there by hand are found within the hour")
	require.Len(t, f.worker().operations.inbox.files, 2)
}

func TestAFileOfAFullInboxThatWasNotReadIsNotTakenForOneThatIsGone(t *testing.T) {
	f := newRestingFleet(t)
	w := f.worker()
	full := true
	w.operations.listInbox = func(context.Context, string) ([]statefile.InboxFile, bool, error) { return nil, full, nil }
	head, _ := w.agent.branch.head()
	op := &clusterstate.OperationState{Name: "reboot", Phase: clusterstate.OperationPending, Source: core.SourceInbox, File: statefile.InboxKey("c-0", "reboot")}
	op.ExpiresAt = f.clock.Now().Add(time.Hour)
	state := &clusterstate.State{Operations: []*clusterstate.OperationState{op}}
	known := w.operations.gather(t.Context(), w.revision.good.Cluster("c-0"), state, head, "")
	require.False(t, known.Gone[core.FileLocation(op.Source, op.File)])
	require.Contains(t, known.Stale, "the inbox has too many files", "what a lost state is to skip is not known either")
	full = false
	known = w.operations.gather(t.Context(), w.revision.good.Cluster("c-0"), state, head, "")
	require.True(t, known.Gone[core.FileLocation(op.Source, op.File)])
	require.Empty(t, known.Stale)

	op.ExpiresAt = f.clock.Now().AddDate(0, 0, -31)
	known = w.operations.gather(t.Context(), w.revision.good.Cluster("c-0"), state, head, "")
	require.False(t, known.Gone[core.FileLocation(op.Source, op.File)], "nor is one that is too old to be read")
}

func TestAnInboxIsListedOftenWhileGitCannotBeRead(t *testing.T) {
	f := newRestingFleet(t)
	f.agent.branch.problem = "the server is away"
	listed := f.listed
	f.passes(context.Background())
	require.Equal(t, listed, f.listed)
	for range 3 {
		f.clock.Step(time.Minute)
		f.passes(context.Background())
	}
	require.Equal(t, listed+3, f.listed)
}

// withoutOnce is a store in which no operation can begin, for a reason.
type withoutOnce struct {
	objectstore.Store
	why error
}

func (s withoutOnce) Put(ctx context.Context, key string, data []byte, cond objectstore.If) (string, error) {
	if strings.Contains(key, "/audit/once/") {
		return "", fmt.Errorf("put %s: %w", key, s.why)
	}
	return s.Store.Put(ctx, key, data, cond)
}

// barred is an agent's worker for which a signed reboot is pending, and whose store answers the object with which it would begin with why.
func barred(t *testing.T, why error) *worker {
	t.Helper()
	ctx, alice := t.Context(), decidetest.NewSigner(t)
	signers := decidetest.SignersOf(t, alice.Line("alice", `namespaces="ichor-operation@c-0"`))
	var store objectstore.Store = withoutOnce{storetest.NewMemory(), why}
	now := clocktesting.NewFakeClock(time.Date(2026, 11, 30, 12, 0, 0, 0, time.UTC))
	world := newSettledWorld(t, 1, 4, objectstore.LocationHash(store))
	f := world.newAgent(t, store, Config{Leases: []ShardLease{&heldLease{token: 1}}, Clock: now, Clocks: statefile.SystemClocks(),
		Signers: func() (*operation.AllowedSigners, error) { return signers, nil },
		Inbox: func(ctx context.Context, cluster string) ([]statefile.InboxFile, bool, error) {
			return statefile.ReadInbox(ctx, store, cluster, time.Time{})
		}})
	f.settle(t, ctx)
	f.passes(ctx) // what is there by then is skipped, for nobody knows this cluster's past
	bundle := world.bundles["c-0"]
	text := decidetest.OperationText("reboot-w-3", schema.ClusterID(bundle.ClusterID()), now.Now(), time.Hour, fleettest.NodeAction("w-3", world.nodes[bundle.ClusterID()].seen["w-3"].UUID, "reboot"))
	text = strings.Replace(text, "name: prod", "name: c-0", 1)
	require.NoError(t, statefile.PutInbox(ctx, store, "c-0", "reboot-w-3", []byte(text), alice.Sign(text, "ichor-operation@c-0")))
	now.Step(time.Hour - time.Minute)
	return f.agent.current()[0]
}

func TestWhatCanNotBeginIsTriedAgainAfterAPause(t *testing.T) {
	ctx, w := t.Context(), barred(t, objectstore.ErrUnavailable)
	for range 5 {
		wait, err := w.pass(ctx)
		if err != nil {
			require.ErrorContains(t, err, "cannot start operation reboot-w-3")
			require.Equal(t, w.agent.timing.Busy, wait)
			return
		}
	}
	state, _ := w.secrets.writableState().Known()
	require.Fail(t, "it begins", "%+v", decidetest.OperationNamed(state, "reboot-w-3"))
}

func TestWhatMayNotBeginIsPausedAndKeepsNothingElseWaiting(t *testing.T) {
	ctx, w := t.Context(), barred(t, objectstore.ErrPermission)
	for range 10 {
		_, err := w.pass(ctx)
		require.NoError(t, err)
	}
	state, _ := w.secrets.writableState().Known()
	op := decidetest.OperationNamed(state, "reboot-w-3")
	require.Equal(t, clusterstate.OperationPaused, op.Phase, display.Text(op.Message))
	require.Contains(t, display.Text(op.Failure), "nothing was done")
	require.Contains(t, display.Text(op.Failure), objectstore.ErrPermission.Error())
	require.Nil(t, state.Lock)
}

func TestPacer_SkipPause(t *testing.T) {
	var p pacer
	drained, draining := &kube.Drain{}, &kube.Drain{Left: []kube.Pod{{Name: "web"}}}
	for n, c := range []struct {
		kind    core.ActionKind
		machine string
		drain   *kube.Drain
		skip    bool
	}{
		{core.ActCordon, "w-1", nil, true},
		{core.ActEvict, "w-1", nil, false},
		{core.ActEvict, "w-1", draining, false},
		{core.ActEvict, "w-1", drained, true},
		{core.ActUncordon, "w-1", drained, true},
		{core.ActCordon, "w-2", drained, true},
		{core.ActUncordon, "w-1", drained, false}, // Calls that keep alternating must pause too.
		{core.ActRestartPods, "w-1", drained, false},
	} {
		require.Equal(t, c.skip, p.skipPause(core.Action{Kind: c.kind, Machine: c.machine}, c.drain), "call %d", n)
	}
}
