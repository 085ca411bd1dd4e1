package foreground

import (
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// openOperations returns the operations that the next run would continue without being asked again.
// The first signed one is included even if the run ended before it had read it.
func openOperations(known []status.OperationStatus, signed []signedOperation) []status.OperationStatus {
	open := xslices.Filter(known, func(op status.OperationStatus) bool {
		unfinished := op.Phase == string(clusterstate.OperationPending) || op.Phase == string(clusterstate.OperationRunning)
		return unfinished && schema.OperationKind(op.Kind).Type(op.Action).Target != schema.TargetOperation
	})
	// A second entry means that the first only resumes, pauses or cancels it.
	if len(signed) == 1 && !slices.ContainsFunc(known, func(op status.OperationStatus) bool { return op.Digest == signed[0].digest }) {
		open = append(open, status.OperationStatus{Name: signed[0].name, Cancellable: true})
	}
	return open
}

// interruptedOperations names each operation, with the commands that continue and cancel it.
func interruptedOperations(cause string, open []status.OperationStatus) error {
	hints := []string{"to continue, run 'ichor apply'"}
	var names []string
	for _, op := range open {
		names = append(names, describeOpen(op))
		hints = append(hints, howToCancel(op))
	}
	return &WaitError{Err: fmt.Errorf("%s, which cancels nothing; still to run: %s", cause, strings.Join(names, ", ")), Hint: strings.Join(hints, "; ")}
}

func describeOpen(op status.OperationStatus) string {
	switch {
	case op.Kind == string(schema.OperationEtcdRestore):
		return fmt.Sprintf("operation %s (a restore, which replaces etcd's data)", op.Name)
	case op.Action != "":
		return fmt.Sprintf("operation %s (%s of %s)", op.Name, op.Action, op.Target)
	}
	return "operation " + op.Name
}

func howToCancel(op status.OperationStatus) string {
	if !op.Cancellable {
		return fmt.Sprintf("%[1]s cannot be cancelled as it is, and 'ichor operation cancel %[1]s --dry-run' says why", op.Name)
	}
	return fmt.Sprintf("to cancel, run 'ichor operation cancel %s --follow'", op.Name)
}
