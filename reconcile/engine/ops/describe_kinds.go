package ops

import (
	"strings"

	"ichor.maesh.dev/statefile/clusterstate"
)

// About returns a summary such as "node reboot w-1".
func About(op *clusterstate.OperationState) string {
	return strings.Join(strings.Fields(op.Kind+" "+op.Action+" "+op.Target), " ")
}

func StepOf(op *clusterstate.OperationState) string {
	if op.Step == "" {
		return "the start"
	}
	return "step " + clusterstate.StepName(op.Step)
}
