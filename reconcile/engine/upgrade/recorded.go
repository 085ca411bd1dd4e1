package upgrade

import (
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Format version 1 has no fields for these facts. The reason of a stopped machine is decoded in node_phases.go.

// wasBehindGit reports whether a machine already needed an upgrade when its conditions were last updated.
func wasBehindGit(memory *clusterstate.MachineState) bool {
	return core.FindCondition(memory, core.ConditionUpgradePending) != nil
}
