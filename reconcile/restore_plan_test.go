package reconcile

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/decidetest"
	"ichor.maesh.dev/reconcile/internal/forecast"
	"ichor.maesh.dev/reconcile/internal/ops"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// editState changes the state while no agent runs, and returns it.
func (l *restoreLab) editState(change func(*statefile.State)) *statefile.State {
	handle := l.handle(statefile.NewNonce())
	_, err := handle.TakeOver(l.t.Context())
	require.NoError(l.t, err)
	require.NoError(l.t, handle.Swap(l.t.Context(), func(s *statefile.State) error { change(s); return nil }))
	state, _ := handle.Known()
	return state
}

// requirePlanned observes a healthy cluster before a restore. The function that it returns compares the
// plan for that observation with the calls that the machines have accepted since.
func (l *restoreLab) requirePlanned(state *statefile.State) func() {
	fleet, _ := schema.Load(l.fleet.files, []string{"."})
	cluster := forecast.ClusterOf(fleet, "prod", "")
	spec := &schema.RestoreOperation{BackupRef: schema.NameRef{Name: "hourly"}, ControlPlanes: map[string]string{}}
	observed := map[string]talos.Observation{}
	for _, name := range l.controlPlanes() {
		spec.ControlPlanes[name] = l.uuid(name)
		l.await(func() bool {
			o := l.observe(name)
			observed[name] = o
			return o.Problem == "" && o.Etcd.Members != nil && o.Etcd.ServiceHealthy == talos.Yes
		})
	}
	since := l.tally(mutations()...)
	return func() {
		// A busy host causes elections, of which the plan warns. Plan for the leader that the agent found.
		for name, o := range observed {
			o.Etcd.Leader = observed[l.marker().Holder].Etcd.MemberID
			observed[name] = o
		}
		plan := ops.DescribeRestore(cluster, state, &schema.TalosOperation{Spec: schema.OperationSpec{EtcdRestore: spec}},
			RestoreKnown{Seen: ops.SeenForRestore(observed), Mark: statefile.LocationHash(l.store)})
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
	for _, want := range []statefile.OperationPhase{statefile.OperationCompleted, statefile.OperationCancelled} {
		name := "by-hand-" + strings.ToLower(string(want))
		l.restores(name, kept{snapshot: l.contents().Snapshots[0]}, "")
		op := l.paused(name)
		l.editState(func(s *statefile.State) {
			decidetest.OperationNamed(s, name).Marked, s.Lock = true, &statefile.Lock{Holder: core.OperationLock(op.Digest)}
		})
		marker, file := l.marker(), l.bucket.Marker()
		marker.Operation, marker.Began = op.Digest, op.StartedAt.Add(time.Second)
		if want == statefile.OperationCancelled {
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
