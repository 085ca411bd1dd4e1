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

// WasReset reports whether the state shows that a removed machine was reset, by its removal or by a
// reclaim after it.
func WasReset(s *statefile.State, name string) (reset bool) {
	for _, op := range s.Operations {
		if op.Target != name || op.Phase != statefile.OperationCompleted {
			continue
		}
		if sent := op.Sent[string(ActResetMachine)] > 0; sent || op.Action == schema.ActionRemove {
			reset = sent
		}
	}
	return reset
}
