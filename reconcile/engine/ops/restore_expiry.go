package ops

import (
	"time"

	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// RestoreLife is how long the plan of a restore counts as current.
const RestoreLife = time.Hour

// stalledPastExpiry returns why a restore that was taken up in time must not begin to change machines,
// or diag.None. Its agent may have been down since. It has RestoreLife to prepare, also after a resume.
func (s Situation) stalledPastExpiry() diag.Message {
	now := OperationTime(s.Decision)
	if s.Op.Marked || !HasExpired(s.Op, now) || now.Sub(s.Op.JudgedAt) < RestoreLife {
		return diag.None
	}
	return diag.Newf("the restore expired at %s while it was being prepared", s.Op.ExpiresAt.Format(time.RFC3339)).With(
		remedy.Cancel.Then(restoreAgain(s.Op)),
		remedy.Resume.When("to also discard what was written since it was signed"),
	)
}

// WithRestoreAgain adds the remedy to the refusal of a restore that has expired.
func WithRestoreAgain(op *clusterstate.OperationState, reason operation.Reason, why diag.Message) diag.Message {
	if reason != operation.Expired || op.Kind != string(schema.OperationEtcdRestore) {
		return why
	}
	return why.With(restoreAgain(op))
}

func restoreAgain(op *clusterstate.OperationState) remedy.Remedy {
	command := remedy.Run("ichor restore --live --cluster CLUSTER --backup %s --snapshot %s", op.Target, op.Snapshot)
	return command.As("read a current plan and sign it")
}
