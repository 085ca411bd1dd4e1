package core

import (
	"slices"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Reclaiming reports whether an unfinished reclaim names the machine. Only then are its disks read.
func Reclaiming(s *clusterstate.State, name string) bool {
	return slices.ContainsFunc(s.Operations, func(op *clusterstate.OperationState) bool {
		return op.Action == schema.ActionReclaim && op.Target == name && !op.Phase.Over()
	})
}
