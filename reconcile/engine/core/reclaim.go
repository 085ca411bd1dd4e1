package core

import (
	"slices"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// Reclaiming reports whether an unfinished reclaim names the machine. Only then are its disks read.
func Reclaiming(s *statefile.State, name string) bool {
	return slices.ContainsFunc(s.Operations, func(op *statefile.OperationState) bool {
		return op.Action == schema.ActionReclaim && op.Target == name && !op.Phase.Over()
	})
}
