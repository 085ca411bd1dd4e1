package ops

import (
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// Cancellable reports whether a cancel of the operation would be accepted now.
func Cancellable(op *statefile.OperationState) bool {
	switch {
	case op.Phase.Over():
		return false
	case op.Marked:
		return mayNotTurn(op) == ""
	case op.Phase == statefile.OperationShutDown:
		return op.Shutdown != nil
	}
	return atGates(op) || op.Phase == statefile.OperationPending || op.Phase == statefile.OperationPaused
}

// Pausable reports whether a pause of the operation would be accepted now.
func Pausable(op *statefile.OperationState) bool {
	return !IsControl(schema.OperationKind(op.Kind)) && mayNotPause(op) == nil
}
