//go:build !unit

package reconcile

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/reconcile/forecast"
	"ichor.maesh.dev/reconcile/report/opplan"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/support/decidetest"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/s3quirks"
	"ichor.maesh.dev/test/talossim"
)

// TestRestores checks that each control plane ends with exactly the keys from before the snapshot, that every call had an
// intent, and that two etcd clusters never answer at one time.
func TestRestores(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name                   string
		controlPlanes, workers int
		play                   func(*restoreLab)
	}{
		{"the agent outside: the leader alone is wiped, and another agent goes on", 3, 1, gentleWithTwoAgents},
		{"a member that is in Git no more is refused", 3, 1, refusedForAnUnmanaged},
		{"one that is off for good and answers is refused", 3, 1, refusedForOneThatAnswers},
		{"the agent on a worker", 3, 1, hosted("on-a-worker", func(*restoreLab) string { return "w-1" })},
		{"the agent on a follower", 3, 1, hosted("on-a-follower", (*restoreLab).follower)},
		{"the agent on the leader", 3, 1, hosted("on-the-leader", func(l *restoreLab) string { return l.leader() })},
		{"a reset that is answered OK and dropped", 3, 1, resetsOf("dropped", talossim.Fault{Method: "Reset", Kind: talossim.DropEffect, Times: 1}, 1)},
		{"a reset that is refused for a moment", 3, 1, resetsOf("refused", refusedOnce(), 1)},
		{"a reset whose wipe fails", 3, 1, resetsOf("failed", failed(), 2)},
		{"a reset in the middle of which the power goes", 3, 1, goesDark},
		{"a machine that takes long to go down", 3, 1, slowToGo},
		{"a target that dies with the snapshot", 3, 1, targetDies},
		{"an upload that is cut short and answered OK", 3, 1, uploadsOf("torn", talossim.EndEarly)},
		{"an upload that is damaged", 3, 1, uploadsOf("damaged", talossim.Damage)},
		{"a restore that always fails on the target", 3, 1, neverRestores},
		{"a snapshot that is pruned meanwhile", 3, 1, pruned},
		{"a bucket that is away for ten minutes", 3, 1, away},
		{"the agent's node reboots in the middle", 3, 1, nodeRebooted},
		{"an agent that is frozen in the wipe", 3, 1, frozen},
		{"two restores at once", 3, 1, twoAsked},
		{"a queued restore after a recovery that only the marker records", 1, 0, queuedAfterRecovery},
		{"a learner that nobody promotes", 3, 1, stuckLearner},
		{"a control plane that never comes back", 3, 1, neverBack},
		{"two of three have lost their data", 3, 0, fullAfterLoss},
		{"the agent on the one that has its data, which comes last", 3, 0, fullUnderTheAgent},
		{"one stays away, and comes back with the old etcd", 3, 0, oneStaysAway},
		{"one joins the old etcd again after its wipe", 3, 0, straggler},
		{"a second restore beside what is left of the first", 3, 0, stragglersOfTheFirst},
		{"etcd healthy, the agent on a follower", 5, 0, hosted("gentle", (*restoreLab).follower)},
		{"three of five have lost their data", 5, 0, fullOfFive},
		{"one control plane: wiped, restored without a revision bump, finished by hand", 1, 0, func(l *restoreLab) {
			singleIsWiped(l)
			singleKeepsItsRevision(l)
			finishedByHand(l)
		}},
		{"the agent on the only control plane is told the command", 1, 0, singleWithTheAgentIsRefused},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			onModel(t, test.controlPlanes, test.workers, func(_ *testing.T, l *lab) { test.play(newRestoreLab(l)) })
		})
	}
}

// TestLong_RestoresOnSimulator repeats one restore of each kind with real etcd members.
func TestLong_RestoresOnSimulator(t *testing.T) {
	t.Parallel()
	t.Run("etcd is healthy", func(t *testing.T) {
		t.Parallel()
		gentleWithTwoAgents(newRestoreLab(newSimulatedLab(t, 3, 1)))
	})
	t.Run("two of three have lost their data", func(t *testing.T) {
		t.Parallel()
		fullAfterLoss(newRestoreLab(newSimulatedLab(t, 3, 0)))
	})
}

// gentleWithTwoAgents has the first agent die once a control plane left; another one ends it.
func gentleWithTwoAgents(l *restoreLab) {
	m := l.moment()
	since := l.tally("Reset", "EtcdLeaveCluster", "Bootstrap", "Reboot", "EtcdRecover", "ServiceRestart")
	asPlanned := l.requirePlanned(l.editState(func(s *clusterstate.State) { s.LastRestore = &clusterstate.RestoreRecord{Target: "cp-1"} }))
	l.restores("gentle", m, accepting)
	l.agent(func(Report) bool { return since()["EtcdLeaveCluster"]["cp-1"] > 0 })
	report := l.agent(whole("gentle"))
	l.cameBack(report, "gentle", m)
	took := since()
	require.Len(l.t, took["Reset"], 1)
	require.Len(l.t, took["EtcdLeaveCluster"], 2)
	for name, times := range took["Reset"] {
		require.Equal(l.t, 1, times, name)
		require.Zero(l.t, took["EtcdLeaveCluster"][name], "the one that is wiped did not leave")
	}
	asPlanned()
	require.NotEqual(l.t, "cp-1", l.target(), "the last restore's target is avoided")
	require.Equal(l.t, map[string]int{l.target(): 1}, took["Bootstrap"])
	require.Equal(l.t, map[string]int{l.target(): 1, "w-1": 1}, took["ServiceRestart"], "the kubelets that lived through it")
	after, before := l.contents().Snapshots[0], l.contents().Snapshots[1]
	require.Greater(l.t, before.Revision, m.snapshot.Revision, "a snapshot of what was lost is kept")
	require.True(l.t, before.PreRestore)
	require.False(l.t, after.PreRestore)
	require.GreaterOrEqual(l.t, after.Revision, l.marker().Snapshot.Raised, "the newest snapshot is of the restored etcd")
	require.Equal(l.t, l.marker().Snapshot.Raised, report.Clusters[0].State.RaisedRevision)
}

func singleIsWiped(l *restoreLab) {
	m := l.moment()
	l.restores("unaccepted", m, "")
	op := l.paused("unaccepted")
	require.Contains(l.t, display.Text(op.Failure), "nothing was changed: the control planes of prod are schedulable")
	require.Empty(l.t, l.accepted("Reset"))
	l.cancelled(op)
	l.editState(func(s *clusterstate.State) { s.RaisedRevision = 5_000_000_000 }) // by a restore from elsewhere
	l.restores("single", m, accepting)
	l.killed("after state BackupStored")  // the pre-restore snapshot
	l.killed("before state BackupStored") // the snapshot after the restore
	report := l.agent(whole("single"))
	l.cameBack(report, "single", m)
	require.Contains(l.t, display.Text(l.operation(report, "single").Message), "a snapshot of the restored etcd is stored")
	require.EqualValues(l.t, 6_000_000_000, l.marker().Snapshot.Raised)
	require.Equal(l.t, map[string]int{"cp-1": 1}, l.accepted("Reset"))
	require.Empty(l.t, l.accepted("EtcdLeaveCluster"))
}

// singleKeepsItsRevision leaves etcd's revision as the snapshot has it, after a restore that raised it.
func singleKeepsItsRevision(l *restoreLab) {
	before := l.marker().Snapshot.Raised
	require.Positive(l.t, before)
	m := l.moment()
	l.restores("plain", m, accepting+"    revisionBump: false\n")
	report := l.agent(whole("plain"))
	l.cameBack(report, "plain", m)
	snapshot := l.marker().Snapshot
	require.Zero(l.t, snapshot.Raised)
	require.Equal(l.t, before, snapshot.Highest(), "the next one that raises it knows")
	require.Contains(l.t, display.Text(l.operation(report, "plain").Message), "the revision was not raised, as requested, so restart controllers and pods")
}

func singleWithTheAgentIsRefused(l *restoreLab) {
	l.nodeName = "cp-1"
	defer func() { l.nodeName = "" }()
	m := l.moment()
	since := l.tally("Reset", "EtcdLeaveCluster", "Bootstrap", "Reboot", "EtcdRecover")
	l.restores("hosted", m, accepting)
	op := l.paused("hosted")
	require.Contains(l.t, display.Text(op.Failure), ops.NothingChanged)
	require.Contains(l.t, display.Text(op.Failure), fmt.Sprintf("ichor restore --recover-cluster --cluster prod --backup hourly --snapshot %s --wipe cp-1 --state %s", m.snapshot.Name, l.store.Location()))
	l.tookNothing(since)
	l.cancelled(op)
}

func (l *restoreLab) tookNothing(since func() map[string]map[string]int) {
	l.t.Helper()
	for method, machines := range since() {
		require.Empty(l.t, machines, method)
	}
}

// refusedForAnUnmanaged takes the YAML of a control plane away: its member would keep the old etcd alive.
func refusedForAnUnmanaged(l *restoreLab) {
	m := l.moment()
	since := l.tally("Reset", "EtcdLeaveCluster", "Bootstrap", "Reboot", "EtcdRecover")
	const file = "clusters/prod/machines/cp-3.yaml"
	kept := l.fleet.files[file]
	l.fleet.write(file, replaceOnce(l.t, string(kept.Data), "metadata: {name: cp-3}", "metadata: {name: cp-3, annotations: {ichor.maesh.dev/allow-delete: cp-3}}"))
	l.source.Push(l.fleet.files)
	delete(l.fleet.files, file)
	l.source.Push(l.fleet.files)
	l.restores("unmanaged", m, accepting)
	op := l.paused("unmanaged")
	require.Contains(l.t, display.Text(op.Failure), ops.NothingChanged)
	require.Contains(l.t, display.Text(op.Failure), "cp-3")
	l.tookNothing(since)
	l.cancelled(op)
	l.fleet.files[file] = kept
	l.source.Push(l.fleet.files)
	report := l.agent(allReady)
	require.True(l.t, allReady(report), "%v", report.Problems())
}

func refusedForOneThatAnswers(l *restoreLab) {
	m := l.moment()
	since := l.tally("Reset", "EtcdLeaveCluster", "Bootstrap", "Reboot", "EtcdRecover")
	l.restores("without", m, accepting, "cp-3")
	op := l.paused("without")
	require.Contains(l.t, display.Text(op.Failure), ops.NothingChanged+"the operation declares cp-3 permanently down, but it responds")
	l.tookNothing(since)
	l.cancelled(op)
}

// target is who recovers in the restore that the marker is of.
func (l *restoreLab) target() string { return l.marker().Target }

// editState changes the state while no agent runs, and returns it.
func (l *restoreLab) editState(change func(*clusterstate.State)) *clusterstate.State {
	handle := l.handle(objectstore.NewNonce())
	_, err := handle.TakeOver(l.t.Context())
	require.NoError(l.t, err)
	require.NoError(l.t, handle.Swap(l.t.Context(), func(s *clusterstate.State) error { change(s); return nil }))
	state, _ := handle.Known()
	return state
}

// requirePlanned observes a healthy cluster before a restore. The function that it returns compares the
// plan for that observation with the calls that the machines have accepted since.
func (l *restoreLab) requirePlanned(state *clusterstate.State) func() {
	fleet, _ := schema.Load(l.fleet.files, []string{"."})
	cluster := forecast.ClusterOf(fleet, "prod", "")
	spec := &schema.RestoreOperation{BackupRef: schema.NameRef{Name: "hourly"}, ControlPlanes: map[string]string{}}
	observed := map[string]talos.Observation{}
	for _, name := range l.controlPlanes() {
		spec.ControlPlanes[name] = l.uuid(name)
		l.await(func() bool {
			o := l.observe(name)
			observed[name] = o
			return o.Problem == "" && o.Etcd.Members != nil && o.Etcd.ServiceHealthy == fact.Yes
		})
	}
	since := l.tally(mutations()...)
	return func() {
		// A busy host causes elections, of which the plan warns. Plan for the leader that the agent found.
		for name, o := range observed {
			o.Etcd.Leader = observed[l.marker().Holder].Etcd.MemberID
			observed[name] = o
		}
		plan := opplan.DescribeRestore(cluster, state, &schema.TalosOperation{Spec: schema.OperationSpec{EtcdRestore: spec}},
			opplan.RestoreKnown{Seen: ops.SeenForRestore(observed), Mark: objectstore.LocationHash(l.store)})
		steps := strings.Join(plan.Steps, "\n")
		for method, phrase := range map[string]string{"EtcdLeaveCluster": " leave etcd", "Reset": " is reset", "Bootstrap": " recovers etcd from the snapshot", "Reboot": " is rebooted"} {
			machines := slices.Sorted(maps.Keys(since()[method]))
			require.NotEmpty(l.t, machines, method)
			require.Contains(l.t, steps, strings.Join(machines, ", ")+phrase)
		}
	}
}

// finishedByHand leaves a restore paused and its marker done, as 'restore --recover-cluster' does.
func finishedByHand(l *restoreLab) {
	since := l.tally(mutations()...)
	for _, want := range []clusterstate.OperationPhase{clusterstate.OperationCompleted, clusterstate.OperationCancelled} {
		name := "by-hand-" + strings.ToLower(string(want))
		l.restores(name, kept{snapshot: l.contents().Snapshots[0]}, "")
		op := l.paused(name)
		l.editState(func(s *clusterstate.State) {
			decidetest.OperationNamed(s, name).Marked, s.Lock = true, &clusterstate.Lock{Holder: core.OperationLock(op.Digest)}
		})
		marker, file := l.marker(), l.bucket.Marker()
		marker.Operation, marker.Began = op.Digest, op.StartedAt.Add(time.Second)
		if want == clusterstate.OperationCancelled {
			marker.Operation = "" // --start-over
		}
		content, err := json.Marshal(marker)
		require.NoError(l.t, err)
		_, err = file.Read(l.t.Context())
		require.NoError(l.t, err)
		require.NoError(l.t, file.Swap(l.t.Context(), content))

		report := l.run(l.config("after-"+name), inPhase(name, want))
		require.Equal(l.t, want, l.operation(report, name).Phase)
		require.Nil(l.t, report.Clusters[0].State.Lock)
	}
	l.tookNothing(since)
}

// queuedAfterRecovery signs a restore while no agent runs. The cluster is then recovered without its state.
func queuedAfterRecovery(l *restoreLab) {
	m := l.moment()
	l.restores("queued", m, accepting)
	l.later()
	ended := l.clock.Now()
	content, err := json.Marshal(recovery.Marker{SchemaVersion: 1, Kind: "recover-cluster", Phase: recovery.PhaseDone, Began: ended, Ended: ended,
		Snapshot: recovery.Snapshot{Name: m.snapshot.Name}, Recovered: &recovery.Recovered{At: ended}})
	require.NoError(l.t, err)
	file := l.bucket.Marker()
	_, err = file.Read(l.t.Context())
	require.NoError(l.t, err)
	require.NoError(l.t, file.Swap(l.t.Context(), content))

	since := l.tally(mutations()...)
	op := l.paused("queued")
	require.Contains(l.t, display.Text(op.Failure), "etcd was restored from "+m.snapshot.Name)
	require.Contains(l.t, display.Text(op.Failure), "ichor operation cancel queued")
	l.cancelled(op)
	l.tookNothing(since)
}

// unconditionalObjects is a bucket that ignores conditions.
type unconditionalObjects struct{ fleettest.Bucket }

func (unconditionalObjects) ProbeConditions(context.Context, string) error {
	return objectstore.ErrNoConditions
}

func TestLiveRestore_BucketWithoutConditions(t *testing.T) {
	onModel(t, 3, 1, func(t *testing.T, inner *lab) {
		l := newRestoreLab(inner)
		bucket := l.vault.objects.(fleettest.Bucket)
		bucket.Store = s3quirks.Unconditional{Store: bucket.Store}
		l.vault.objects = unconditionalObjects{bucket}
		gentleWithTwoAgents(l)
		frozen(l)
		pointer, err := bucket.Get(t.Context(), backup.MarkerKey, "")
		require.NoError(t, err)
		require.Contains(t, string(pointer.Data), `{"kind":"log"}`)
	})
}
