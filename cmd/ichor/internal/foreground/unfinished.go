package foreground

import (
	"fmt"

	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/statefile"
)

// unfinishedOperation returns an error if a run has stopped waiting for an operation. The commit
// that has its file may have succeeded all the same.
func unfinishedOperation(c reconcile.ClusterStatus) error {
	for _, op := range c.Operations {
		switch statefile.OperationPhase(op.Phase) {
		case statefile.OperationPending, statefile.OperationRunning:
			return fmt.Errorf("%s: operation %s has not finished: %s", c.Name, op.Name, op.Message)
		}
	}
	return nil
}
