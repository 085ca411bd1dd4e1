package opplan

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Without an agent, nothing has ended the operation when its status is read or its resume is planned.
func TestExpiredShutdown_OffersNoResume(t *testing.T) {
	expiry := time.Date(2026, 11, 29, 10, 0, 0, 0, time.UTC)
	op := &clusterstate.OperationState{Name: "off", Kind: string(schema.OperationShutdown), Phase: clusterstate.OperationPaused, Pause: 1, Unchanged: true, ExpiresAt: expiry}
	state := &clusterstate.State{Operations: []*clusterstate.OperationState{op}}
	blockers := func(now time.Time) []string {
		d := &description{cluster: core.Cluster{Object: &schema.TalosCluster{}}, state: state, named: op, spec: schema.OperationSpec{CreatedAt: now}}
		d.resume(schema.ResumeOperation{Operation: "off", Pause: 1})
		return d.plan.Blockers
	}
	require.Empty(t, blockers(expiry.Add(-time.Second)))
	require.Len(t, blockers(expiry), 1)

	ops.ReportReturn(&core.Input{Cluster: core.Cluster{Object: &schema.TalosCluster{}}, Now: expiry, State: state}, state)
	require.Contains(t, display.Cause(op.Failure), "before it had stopped a machine")
	require.NotContains(t, display.Text(op.Failure), "resume")

	op.Sent = map[string]int{string(core.ActShutdown): 1}
	require.Empty(t, blockers(expiry), "one that has stopped a machine may finish")
}
