package runop

import (
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/statefile/clusterstate"
)

// StateBlockers returns the objections to a draft that follow from the host of the state backend.
// The state may be nil.
func StateBlockers(draft *Draft, state *clusterstate.State, host string) []string {
	if draft.Operation.Spec.Shutdown == nil {
		return nil
	}
	if why := display.Text(ops.StateInside(draft.Target.Cluster, host, state != nil && state.AgentOn != "")); why != "" {
		return []string{why}
	}
	return nil
}
