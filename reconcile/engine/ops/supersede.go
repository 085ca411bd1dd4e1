package ops

import (
	"slices"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Work that waits for a broken machine holds the cluster lock, which the machine's repair needs.
// A signed repair therefore ends that wait.

var (
	RepairActions = []string{schema.ActionReboot, schema.ActionUpgrade, schema.ActionRemove, schema.ActionEtcdRejoin}
	// supersededActions leave nothing half done that a repair does not take over.
	supersededActions = []string{schema.ActionReboot, schema.ActionUpgrade, schema.ActionShutdown, schema.ActionRestartService}
)

// PendingRepair returns an operation on a broken machine that could start but for other work, or nil.
func PendingRepair(d *steps.Decision) *clusterstate.OperationState {
	if d.In.Operations == nil {
		return nil
	}
	for _, op := range d.Next.Operations {
		if op.Phase != clusterstate.OperationPending || !slices.Contains(RepairActions, op.Action) || !signedForFailure(d, op) {
			continue
		}
		held := activity.Check(d.Next, activity.Holds, activity.Of(op.Kind, op.Action), op)
		if held.Why != diag.None && !Superseded(d.Next, held.Operation, op) {
			continue
		}
		if why, _ := WaitsFor(d.Next, op); why == diag.None && len(d.Next.Intents()) == 0 || cannotVerify(d) != diag.None {
			continue
		}
		spec, refusal := verifyToStart(d, op)
		if refusal != nil || targetPaused(d, spec) != diag.None {
			continue
		}
		if refuse, wait := procedureOf(op).Check(NewSituation(d, op, spec)); refuse == diag.None && wait == diag.None {
			return op
		}
	}
	return nil
}

// signedForFailure reports whether an operation's machine is broken. One that responds must have
// failed before the operation arrived, so that a queued reboot cannot cut a slow boot short.
func signedForFailure(d *steps.Decision, op *clusterstate.OperationState) bool {
	if !core.RecordedDown(d.Next, op.Target) {
		return false
	}
	_, responds := d.In.Observed(op.Target)
	return !responds || core.NeedsRepair(d.In, d.Next, op.Target) && op.AcceptedAt.After(d.Next.Machines[op.Target].Unhealthy.Since)
}

// Superseded reports whether a repair replaces an operation. That includes the reboot of another
// machine that is back and still failing: it may need this machine to recover.
func Superseded(s *clusterstate.State, op, repair *clusterstate.OperationState) bool {
	switch {
	case op == nil || op.Phase != clusterstate.OperationRunning && op.Phase != clusterstate.OperationPaused || op.Override && !repair.Override:
		return false
	case op.Action == schema.ActionRemove: // Its machine may have died before it was wiped.
		return repair.Action == schema.ActionRemove && op.Target == repair.Target && op.Phase == clusterstate.OperationPaused
	case !slices.Contains(supersededActions, op.Action):
		return false
	case op.Target == repair.Target:
		return true
	}
	rebooted := op.Action == schema.ActionReboot && op.Sent[string(core.ActReboot)] > 0
	return rebooted && core.RecordedDown(s, op.Target) && s.Machines[op.Target].BootID != op.BootID
}

// Supersede cancels the operations that a repair replaces. The agent removes their cordons later.
func Supersede(d *steps.Decision, repair *clusterstate.OperationState) {
	for _, op := range d.Next.Operations {
		if Superseded(d.Next, op, repair) && (op.Target == repair.Target || core.NeedsRepair(d.In, d.Next, op.Target)) {
			Finish(d, op, clusterstate.OperationCancelled, diag.Newf("superseded by %s at %s; %s was not Ready", repair.Name, StepOf(op), op.Target))
		}
	}
}

// EndsIntent reports whether a repair ends the wait for the pending call. A machine that responds
// may still be acting on the call, so only an unreachable one qualifies.
func EndsIntent(d *steps.Decision, repair *clusterstate.OperationState, intent clusterstate.Intent) bool {
	if _, responds := d.In.Observed(intent.Machine); responds || intent.Machine != repair.Target || intent.Carrier != "" ||
		intent.Action == string(core.ActBootstrap) || !steps.Elapsed(d.In, d.Next, intent, d.In.Timing.WriterQuiet) {
		return false
	}
	return intent.Operation == "" || Superseded(d.Next, core.AcceptedOperation(d.Next, intent.Operation), repair)
}
