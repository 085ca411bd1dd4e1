package converge

import (
	"slices"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/upgrade"
	"ichor.maesh.dev/reconcile/engine/virtualip"
	"ichor.maesh.dev/statefile/clusterstate"
)

// owner returns the row of an intent. It returns the zero row for a call that an operation
// resolves, or that this version does not know.
func owner(intent clusterstate.Intent) row {
	if n := slices.IndexFunc(table, func(r row) bool { return r.resolve != nil && r.owner == intent.Owner }); n >= 0 {
		return table[n]
	}
	return row{}
}

// Resolver returns the function that finds the outcome of an intent, or nil if no row owns it.
func Resolver(intent clusterstate.Intent) func(*steps.Decision, clusterstate.Intent) steps.Outcome {
	return owner(intent).resolve
}

// RecordIntent records an intent and all that must be stored atomically with it: the cluster lock,
// an operation's count of calls, and the step of the work that owns it.
func RecordIntent(s *clusterstate.State, a core.Action, intent clusterstate.Intent) {
	s.AddIntent(&intent)
	virtualip.CountMove(s, intent)
	recordKubeletRestart(s, intent)
	if a.Lock != "" && s.Lock == nil {
		s.Lock = &clusterstate.Lock{Holder: a.Lock, Reason: a.Why.Bare(), Since: intent.At}
	}
	if op := core.AcceptedOperation(s, a.Operation); a.Operation != "" && op != nil {
		if op.Sent == nil {
			op.Sent = map[string]int{}
		}
		op.Sent[string(a.Kind)]++
	}
	if record := owner(intent).record; record != nil {
		record(s, a, intent)
	}
}

// ReportPending returns the cluster's status while an intent is pending.
func ReportPending(d *steps.Decision, intent clusterstate.Intent, message diag.Message) core.Verdict {
	progress := core.Verdict{Reason: "InProgress", Message: message}
	if report := owner(intent).report; report != nil {
		return report(d, intent, progress)
	}
	return progress
}

// EndIntent clears a resolved intent, and releases the cluster lock unless its holder keeps it. The
// holder need not be the owner: a kubelet restarts under the lock of the work that it prepares.
func EndIntent(s *clusterstate.State, intent clusterstate.Intent, outcome steps.Outcome) {
	s.DropIntent(intent.Machine)
	for _, r := range table {
		if r.work != "" && (r.keepsLock == nil || !r.keepsLock(s, intent, outcome)) {
			core.ReleaseLock(s, r.work.Holder())
		}
	}
}

// RecordResponse stores the result of a call in its intent. Talos's error is read only here, as it arrives.
func RecordResponse(intent *clusterstate.Intent, outcome clusterstate.Outcome, response string) {
	intent.Outcome = outcome
	intent.Message = diag.New(response)
	if intent.Owner == clusterstate.OwnerBootstrap {
		intent.Message = explainStall(intent.Machine, response)
	}
	intent.FailedEarly = upgrade.FailedEarly(response)
}
