package reconcile

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/support/decidetest"
)

func TestEveryFailurePastTheMarkerEndsWithTheCommandThatEndsItByHand(t *testing.T) {
	s := decidetest.Restorable()
	const command = "ichor restore --recover-cluster --cluster prod --backup hourly --snapshot etcd-20261129T100000Z.snapshot.age --state s3://ichor/prod"
	for _, why := range []string{
		"after 1h1m0s it still waits (1h0m0s is its limit): cp-2 doesn't answer", "cp-1 was told to leave etcd 8 times and has not: unhealthy cluster",
		"the recovery on cp-1 came to nothing 3 times", "it can't be cancelled any more", errRestoreLost.Error(), errRestoreOld.Error(),
		"another process drives this restore, and this one has stopped",
	} {
		w, r := &restoreDriver{scope: &scope{scrubber: scrub.New()}}, &restoration{order: core.RestoreOrder{Spec: *s.Spec.EtcdRestore}}
		w.keep(r, core.RestoreView{Problem: why, Marked: true})
		r.view.Digest = s.Op.Digest
		s.In.Restore = r.view
		require.Equal(t, why+"; fix the cause, then resume this operation; or stop this agent, then finish it with '"+command+"'", display.Text(ops.NextRestore(s).Pause))

		w.keep(r, core.RestoreView{Problem: why})
		s.Op.Marked, r.view.Digest = false, s.Op.Digest
		s.In.Restore = r.view
		require.Equal(t, ops.NothingChanged+why, display.Text(ops.NextRestore(s).Pause), "before the marker")
	}
}

func TestWhatARestoreSaysAtItsEnd(t *testing.T) {
	marker := func(raised int64, survivors *recovery.Survivors) *recovery.Marker {
		m := &recovery.Marker{Target: "cp-1", Machines: make([]recovery.Machine, 3), Recovered: &recovery.Recovered{Verified: "it began with the snapshot's 23 keys"}, Survivors: survivors}
		m.Snapshot.Name, m.Snapshot.Raised = "etcd-20261130T204724Z.snapshot.age", raised
		return m
	}
	const began = "restored etcd from etcd-20261130T204724Z.snapshot.age on cp-1, and 3 control planes have joined: it began with the snapshot's 23 keys; "
	const raised = "the revision was raised so that API clients reload their data"
	for name, test := range map[string]struct {
		marker *recovery.Marker
		want   string
	}{
		"nothing lived through it": {marker(9, &recovery.Survivors{}), began + raised + "; the Kubernetes API responds"},
		"kubelets alone did":       {marker(9, &recovery.Survivors{Kubelets: make([]recovery.SurvivingKubelet, 2)}), began + raised + "; the Kubernetes API responds; restarted 2 kubelets"},
		"a kubelet and a pod did": {marker(9, &recovery.Survivors{Kubelets: make([]recovery.SurvivingKubelet, 1), Pods: make([]recovery.SurvivingPod, 1)}),
			began + raised + "; the Kubernetes API responds; restarted 1 kubelet and 1 network pod"},
		"Kubernetes was not asked, nor the revision raised": {marker(0, nil), began +
			"the revision was not raised, as requested, so restart controllers and pods that watch the API, which may keep stale data"},
	} {
		t.Run(name, func(t *testing.T) { require.Equal(t, test.want, restored(test.marker)) })
	}
}

func TestASnapshotIsNamedForAsLongAsItsRestoreMayBegin(t *testing.T) {
	now := time.Date(2026, 11, 30, 3, 0, 0, 0, time.UTC)
	op := func(name, snapshot string, change func(op *clusterstate.OperationState)) *clusterstate.OperationState {
		body := "  kind: etcd-restore\n  etcdRestore:\n    backupRef:\n      name: hourly\n    snapshot:\n      name: " + snapshot + "\n      sha256: " +
			"9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08\n    confirm: prod\n    controlPlanes:\n      cp-1: 4c4c4544-0000-4000-8000-00000000000b\n"
		one := &clusterstate.OperationState{Name: name, Kind: string(schema.OperationEtcdRestore), Phase: clusterstate.OperationPending, AcceptedAt: now,
			Data: decidetest.OperationText(name, "1f3a9c0d2b4e6f78", now, time.Hour, body)}
		change(one)
		return one
	}
	in := func(phase clusterstate.OperationPhase) func(*clusterstate.OperationState) {
		return func(op *clusterstate.OperationState) { op.Phase = phase }
	}
	state := &clusterstate.State{Operations: []*clusterstate.OperationState{
		op("waits", "etcd-20261129T010000Z.snapshot.age", in(clusterstate.OperationPending)),
		op("runs", "etcd-20261129T020000Z.snapshot.age", in(clusterstate.OperationRunning)),
		op("rests", "etcd-20261129T030000Z.snapshot.age", in(clusterstate.OperationPaused)),
		op("over", "etcd-20261129T040000Z.snapshot.age", in(clusterstate.OperationCompleted)),
		op("refused", "etcd-20261129T050000Z.snapshot.age", func(op *clusterstate.OperationState) { op.AcceptedAt = time.Time{} }),
	}}
	require.Equal(t, map[string]map[string]string{"hourly": {"etcd-20261129T010000Z.snapshot.age": "waits", "etcd-20261129T020000Z.snapshot.age": "runs",
		"etcd-20261129T030000Z.snapshot.age": "rests"}}, toRestore(state))
}

// TestANodeIsOneOfTheClusterThatIsNamedWithIt: machines of several clusters may bear the same names, and an agent that restores one must not take
// that one's machine for its own.
func TestANodeIsOneOfTheClusterThatIsNamedWithIt(t *testing.T) {
	for _, test := range []struct{ name, told, cluster, is string }{
		{"none is told", "", "prod", ""},
		{"a name alone is one of any cluster", "cp-1", "prod", "cp-1"},
		{"a name with its cluster", "prod/cp-1", "prod", "cp-1"},
		{"a name with another cluster", "prod/cp-1", "edge", ""},
	} {
		t.Run(test.name, func(t *testing.T) { require.Equal(t, test.is, nodeNameIn(test.told, test.cluster)) })
	}
}
