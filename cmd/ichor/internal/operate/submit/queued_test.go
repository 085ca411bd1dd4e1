package submit

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	testclock "k8s.io/utils/clock/testing"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/reconcile/runop"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/test/support/gittest"
)

var tenOClock = time.Date(2026, 11, 30, 10, 0, 0, 0, time.UTC)

// withState creates the state of an agent that has applied the first commit.
func (f *fixture) withState(t *testing.T) (change func(func(*clusterstate.State))) {
	sealer, err := statefile.NewSealer("cluster id", "an encryption secret of the bundle", "")
	require.NoError(t, err)
	state, err := statefile.OpenCluster(f.store, statefile.Options{Name: "prod", Sealer: sealer, WriterID: "agent"})
	require.NoError(t, err)
	tip := f.server.Tip("main")
	require.NoError(t, state.Create(t.Context(), &clusterstate.State{
		SchemaVersion: clusterstate.SchemaVersion, Cluster: clusterstate.ClusterIdentity{Name: "prod"}, OperationsFrom: tip, Revision: clusterstate.RevisionState{Applied: tip},
		Machines: map[string]*clusterstate.MachineState{"cp-1": {Managed: true}, "w-1": {Managed: true}},
	}))
	return func(change func(*clusterstate.State)) {
		require.NoError(t, state.Swap(t.Context(), func(s *clusterstate.State) error { change(s); return nil }))
	}
}

func (f *fixture) submit(t *testing.T, request Request) *Proposal {
	t.Helper()
	proposal := f.prepare(t, request)
	_, err := Submit(t.Context(), proposal, signed)
	require.NoError(t, err, proposal.Plan.Blockers)
	return proposal
}

func TestPrepare_RefusesAnEqualOperation(t *testing.T) {
	for name, deliver := range map[string]func(*Request){
		"git":    func(*Request) {},
		"inbox":  func(r *Request) { r.Destination = Inbox },
		"review": func(r *Request) { r.Branch = "review" },
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.withState(t)
			reboot := nodeRequest(schema.ActionReboot, "w-1")
			deliver(&reboot)
			first := f.submit(t, reboot).Draft.Operation.Metadata.Name

			reboot.Reason = "another reason"
			require.Contains(t, strings.Join(f.prepare(t, reboot).Plan.Blockers, ""), first+" does the same and is still waiting")
			other, later := reboot, reboot
			other.SkipDrain = true
			later.At = tenOClock.Add(reboot.Life)
			require.Empty(t, f.prepare(t, other).Plan.Blockers, "its options differ")
			require.Empty(t, f.prepare(t, later).Plan.Blockers, "the first has expired")

			cancel := Request{Request: runop.Request{Kind: schema.OperationCancel, Target: first}}
			deliver(&cancel)
			f.submit(t, cancel)
			require.Equal(t, first+"-2", f.submit(t, reboot).Draft.Operation.Metadata.Name)
		})
	}
}

func TestPrepare_EqualOperationFollowsTheState(t *testing.T) {
	f := newFixture(t)
	change := f.withState(t)
	backup := Request{Request: runop.Request{Kind: schema.OperationEtcdBackup}}
	first := f.submit(t, backup).Draft

	// The inbox is the way around a repository that the agent cannot read.
	change(func(s *clusterstate.State) { s.Revision.Problem = diag.New("connection refused") })
	backup.Destination = Inbox
	plan := f.prepare(t, backup).Plan
	require.Empty(t, plan.Blockers)
	require.Contains(t, strings.Join(plan.Warnings, ""), "if it has not run yet, both will")

	for phase, blockers := range map[clusterstate.OperationPhase]int{clusterstate.OperationPending: 1, clusterstate.OperationCompleted: 0} {
		change(func(s *clusterstate.State) {
			s.Operations = []*clusterstate.OperationState{{Name: first.Operation.Metadata.Name, Digest: operation.Digest(first.Data), Data: string(first.Data), Phase: phase}}
		})
		require.Len(t, f.prepare(t, backup).Plan.Blockers, blockers, phase)
	}
}

func TestPrepare_UsesTheAppliedCommitAfterATypo(t *testing.T) {
	f := newFixture(t)
	f.server.Commit(gittest.Files{"fleet.yaml": strings.Replace(fleet, "role: worker", "role: worker, typo: 1", 1), "secrets.age": "unreadable"})
	_, err := Prepare(t.Context(), f.sources(t), nodeRequest(schema.ActionReboot, "w-1"))
	require.ErrorContains(t, err, "has no machine w-1")
	require.Contains(t, hintOf(t, err), "the first is in fleet.yaml")

	f = newFixture(t)
	f.withState(t)
	f.server.Commit(gittest.Files{"fleet.yaml": strings.Replace(fleet, "role: worker", "role: worker, typo: 1", 1), "secrets.age": "unreadable"})
	require.True(t, f.submit(t, nodeRequest(schema.ActionReboot, "w-1")).AtApplied)

	w := f.sources(t).Workspace
	w.Reveal(t.Context(), f.store, "prod", "cp-1")
	require.Len(t, w.Fleet.Machines, 1, "the newest commit has that machine")
	w.Reveal(t.Context(), f.store, "prod", "")
	require.Len(t, w.Fleet.Machines, 2)
}

func TestPrepare_AppliedCommitResolvesNoAmbiguity(t *testing.T) {
	f := newFixture(t)
	f.withState(t)
	lab := strings.NewReplacer("name: prod", "name: lab", "1f3a9c0d", "2f3a9c0d", "4c4c4544", "5c4c4544").Replace(fleet)
	f.server.Commit(gittest.Files{"fleet.yaml": fleet, "lab.yaml": lab, "secrets.age": "unreadable"})
	_, err := Prepare(t.Context(), f.sources(t), nodeRequest(schema.ActionReboot, "w-1"))
	require.ErrorContains(t, err, "w-1 is in several clusters")
}

func hintOf(t *testing.T, err error) string {
	var failed *failure.Error
	require.ErrorAs(t, err, &failed)
	return failed.Hint
}

// unlistable fails every listing.
type unlistable struct {
	objectstore.Store
	err error
}

func (s unlistable) List(context.Context, string, string, func(objectstore.ObjectInfo) error) error {
	return s.err
}

func agentStatus() *status.Status {
	return &status.Status{Clusters: []status.ClusterStatus{{
		Name: "prod", ID: "1f3a9c0d2b4e6f78", Branch: &clusterstate.Branch{Name: "main"}, Backups: []status.BackupStatus{{Name: "hourly"}},
	}}}
}

func TestAddQueued(t *testing.T) {
	f := newFixture(t)
	f.submit(t, nodeRequest(schema.ActionReboot, "w-1")) // HEAD does not follow the push.
	f.submit(t, Request{Request: runop.Request{Kind: schema.OperationEtcdBackup}, Destination: Inbox})
	checkout, err := access.OpenCheckout(f.options.Repo, access.Scope{})
	require.NoError(t, err)
	queue := &Queue{Store: f.store, Checkout: checkout}

	status := agentStatus()
	require.NoError(t, AddQueued(t.Context(), status, queue, tenOClock))
	var listed []string
	for _, op := range status.Clusters[0].Operations {
		listed = append(listed, op.Name+" "+op.Source+" "+op.Phase)
	}
	require.Equal(t, []string{"20261130-reboot-w-1 git Pending", "20261130-etcd-backup-hourly inbox Pending"}, listed)
	require.Equal(t, "20261130-etcd-backup-hourly", status.Clusters[0].Backups[0].PendingRequest.Operation)

	queue = &Queue{Store: unlistable{f.store, objectstore.ErrUnavailable}}
	require.ErrorIs(t, AddQueued(t.Context(), agentStatus(), queue, tenOClock), objectstore.ErrUnavailable)
	queue = &Queue{Store: unlistable{f.store, objectstore.ErrPermission}}
	require.NoError(t, AddQueued(t.Context(), agentStatus(), queue, tenOClock))
}

func TestChooseRoute_ReportsAStoppedAgent(t *testing.T) {
	f := newFixture(t)
	lease, err := statefile.NewLease(f.store, statefile.LeaseOptions{Holder: "agent", Clocks: statefile.SystemClocks()})
	require.NoError(t, err)
	_, err = lease.Tick(t.Context())
	require.NoError(t, err)
	for age, down := range map[time.Duration]bool{0: false, time.Hour: true} {
		route, err := ChooseRoute(t.Context(), testclock.NewFakeClock(time.Now().Add(age)), func(string) string { return "" }, f.store, RouteRequest{Workspace: f.options})
		require.NoError(t, err)
		require.Equal(t, down, route.AgentDown)
	}
}

// countingInbox counts the requests for a cluster's inbox.
type countingInbox struct {
	objectstore.Store
	lists, reads atomic.Int32
}

func (s *countingInbox) List(ctx context.Context, prefix, after string, each func(objectstore.ObjectInfo) error) error {
	s.lists.Add(1)
	return s.Store.List(ctx, prefix, after, each)
}

func (s *countingInbox) Get(ctx context.Context, key, known string) (*objectstore.Object, error) {
	if strings.HasPrefix(key, "prod/inbox/") {
		s.reads.Add(1)
	}
	return s.Store.Get(ctx, key, known)
}

func TestAddQueued_ReadsOnlyWhatIsNew(t *testing.T) {
	f := newFixture(t)
	old := f.submit(t, Request{Request: runop.Request{Kind: schema.OperationEtcdBackup}, Destination: Inbox, At: tenOClock.AddDate(0, 0, -9)})
	key := statefile.InboxKey("prod", old.Draft.Operation.Metadata.Name)
	require.NoError(t, os.Chtimes(filepath.Join(f.stateDir, key), time.Time{}, tenOClock.AddDate(0, 0, -9)))
	store := &countingInbox{Store: f.store}
	queue := &Queue{Store: store}
	queued := func(now time.Time) int {
		status := agentStatus()
		require.NoError(t, AddQueued(t.Context(), status, queue, now))
		return len(status.Clusters[0].Operations)
	}
	for range 10 {
		require.Zero(t, queued(tenOClock))
	}
	require.EqualValues(t, 2, store.lists.Load(), "the second read learns the notification's version")
	require.Zero(t, store.reads.Load())

	reboot := nodeRequest(schema.ActionReboot, "w-1")
	reboot.Destination = Inbox
	name := f.submit(t, reboot).Draft.Operation.Metadata.Name
	require.Equal(t, 1, queued(tenOClock), "a submission shows at once")

	require.NoError(t, f.store.Delete(t.Context(), statefile.InboxKey("prod", name)))
	require.Zero(t, queued(tenOClock), "so does a deletion")
	queued(tenOClock.Add(time.Minute))
	require.EqualValues(t, 4, store.lists.Load(), "a file that was put there by hand shows within a minute")
}
