package ops

import (
	"slices"
	"time"

	"ichor.maesh.dev/internal/problem/diag"
	"ichor.maesh.dev/internal/problem/remedy"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/reconcile/internal/engine/core"
	"ichor.maesh.dev/reconcile/internal/engine/steps"
	"ichor.maesh.dev/statefile"
)

// A shutdown that outlives its occasion must end. If it only paused, its resume would switch off a
// cluster that is meant to run.

func hasExpired(op *statefile.OperationState, now time.Time) bool { return !now.Before(op.ExpiresAt) }

// endObsoleteShutdowns ends the cluster shutdowns that must not continue.
func endObsoleteShutdowns(d *steps.Decision) {
	for _, op := range d.Next.Operations {
		why, refusal := obsoleteShutdown(d.In, d.Next, op, operationTime(d))
		switch {
		case why == diag.None:
		case beingCancelled(d.Next, op) != "" && op.Phase == statefile.OperationPaused: // The cancel would be refused.
		case refusal == refusedNothingToDo && readsAgain(d, op):
		case refusal != "":
			refuseAccepted(d, op, refusal, why)
		default:
			finish(d, op, statefile.OperationCancelled, why)
		}
		trackQueuedBoots(d.Next, op)
	}
}

// trackQueuedBoots lets a shutdown that waits for other work notice a power cut. That work may restart its own machines.
func trackQueuedBoots(s *statefile.State, op *statefile.OperationState) {
	if !core.IsClusterShutdown(op) || op.Phase != statefile.OperationPending {
		op.QueuedBoots = nil
		return
	}
	if op.QueuedBoots != nil {
		return
	}
	boots := map[string]string{}
	for name, memory := range s.Machines {
		if memory.BootID != "" && !steps.BeingChanged(s, name) {
			boots[name] = memory.BootID
		}
	}
	op.QueuedBoots = boots
}

// restartedWhileQueued reports whether every recorded machine that responds has restarted, and there is one.
func restartedWhileQueued(in *core.Input, op *statefile.OperationState) (restarted bool) {
	for name, boot := range op.QueuedBoots {
		seen, _ := in.Observed(name)
		if seen.BootID == boot {
			return false
		}
		restarted = restarted || seen.BootID != ""
	}
	return restarted
}

// obsoleteShutdown returns why a cluster shutdown must end, or diag.None. The
// refusal is empty if the operation has sent a call, or its machines have restarted.
func obsoleteShutdown(in *core.Input, s *statefile.State, op *statefile.OperationState, now time.Time) (diag.Message, operation.Reason) {
	if op.Phase == statefile.OperationPending && restartedWhileQueued(in, op) {
		return diag.New("the machines restarted while the shutdown waited for other work, so it stops none of them"), ""
	}
	started := op.Phase == statefile.OperationRunning || op.Phase == statefile.OperationPaused
	if !core.IsClusterShutdown(op) || !started || s.Intent != nil && s.Intent.Operation == op.Digest {
		return diag.None, ""
	}
	if powerHasReturned(in, op) {
		return diag.New("the machines restarted before the shutdown had finished, so it stops no more of them"), ""
	}
	if sentCalls(op) && op.Phase == statefile.OperationPaused && hasExpired(op, now) && noneIsStopped(in, op) {
		return diag.Newf("it expired at %s, and every machine that it asked to shut down is running", op.ExpiresAt.Format(time.RFC3339)), ""
	}
	if sentCalls(op) {
		return diag.None, ""
	}
	if hasExpired(op, now) {
		return expiredShutdown(op), operation.Expired
	}
	if len(stoppable(in, s)) == 0 && !knowsBoots(op) {
		return diag.New("no machine was shut down, because each is unreachable, paused or not configured"), refusedNothingToDo
	}
	return diag.None, ""
}

// knowsBoots reports whether a running shutdown has recorded a boot. It can then outlast a network
// failure, because it would notice a restart.
func knowsBoots(op *statefile.OperationState) bool {
	if op.Phase != statefile.OperationRunning || op.Shutdown == nil {
		return false
	}
	return slices.ContainsFunc(op.Shutdown.Machines, func(m statefile.ShutdownMachine) bool { return m.BootID != "" })
}

func expiredShutdown(op *statefile.OperationState) diag.Message {
	return diag.Newf("it expired at %s before it had stopped a machine", op.ExpiresAt.Format(time.RFC3339))
}

// noneIsStopped reports whether every machine that was sent its call has ignored it, or has restarted.
func noneIsStopped(in *core.Input, op *statefile.OperationState) bool {
	return op.Shutdown != nil && !slices.ContainsFunc(op.Shutdown.Machines, func(m statefile.ShutdownMachine) bool {
		seen, responds := in.Observed(m.Name)
		return m.Sent && (!responds || steps.GoingDown(seen.Stage))
	})
}

// powerHasReturned reports whether a shutdown was interrupted, and every machine that responds has restarted since.
func powerHasReturned(in *core.Input, op *statefile.OperationState) bool {
	if op.Shutdown == nil {
		return false
	}
	interrupted := op.Phase == statefile.OperationPaused
	restarted := false
	for _, m := range op.Shutdown.Machines {
		interrupted = interrupted || !m.Sent && !m.Off
		seen, responds := in.Observed(m.Name)
		if !responds {
			continue
		}
		if m.BootID == "" || seen.BootID == "" || seen.BootID == m.BootID {
			return false
		}
		restarted = true
	}
	return interrupted && restarted
}

// reportObsoleteShutdowns replaces the resume that the status would offer while no agent runs.
func reportObsoleteShutdowns(in *core.Input, s *statefile.State) {
	for _, op := range s.Operations {
		why, _ := obsoleteShutdown(in, s, op, in.Timestamp())
		if why == diag.None || op.Phase != statefile.OperationPaused {
			continue
		}
		why = why.With(remedy.Apply.As("end the operation"))
		op.SetFailure(why)
		op.SetMessage(why)
		if s.Ready.Reason == "OperationPaused" {
			s.Ready.SetMessage(diag.Newf("%s: %s", op.Name, why))
		}
	}
}

// supersedeShutdowns ends the earlier cluster shutdowns that are paused, or wait for their machines.
func supersedeShutdowns(s Situation) {
	for _, op := range s.Next.Operations {
		waits := op.Phase == statefile.OperationPaused || op.Phase == statefile.OperationShutDown
		if core.IsClusterShutdown(op) && waits {
			finish(s.Decision, op, statefile.OperationCancelled, diag.Newf("superseded by %s", s.Op.Name))
		}
	}
}

// declineWhileOff refuses an operation while the cluster is shut down. A second shutdown that waited
// instead would run as soon as the power returns.
func declineWhileOff(s Situation) diag.Message {
	if s.Next.ShutdownStage() != statefile.ShutdownOff || s.Etcd.Known { // A paused control plane stays on.
		return diag.None
	}
	return diag.Newf("the cluster is shut down by %s", core.ShuttingDown(s.Next).Name).With(remedy.Do("power it on"))
}
