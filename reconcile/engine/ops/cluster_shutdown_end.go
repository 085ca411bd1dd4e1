package ops

import (
	"slices"
	"time"

	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// A shutdown that outlives its occasion must end. If it only paused, its resume would switch off a
// cluster that is meant to run.

func HasExpired(op *clusterstate.OperationState, now time.Time) bool {
	return !now.Before(op.ExpiresAt)
}

// EndObsoleteShutdowns ends the shutdowns that must not continue.
func EndObsoleteShutdowns(d *steps.Decision) {
	for _, op := range d.Next.Operations {
		trackQueuedBoots(d.In, d.Next, op)
		why, refusal := obsoleteShutdown(d.In, d.Next, op, OperationTime(d))
		switch {
		case why == diag.None:
		case beingCancelled(d.Next, op) != "" && op.Phase == clusterstate.OperationPaused: // The cancel would be refused.
		case refusal == refusedNothingToDo && readsAgain(d, op):
		case refusal != "":
			RefuseAccepted(d, op, refusal, why)
		default:
			Finish(d, op, clusterstate.OperationCancelled, why)
		}
	}
}

// obsoleteShutdown returns why a shutdown must end, or diag.None. The
// refusal is empty if the operation has sent a call, or its machines have restarted.
func obsoleteShutdown(in *core.Input, s *clusterstate.State, op *clusterstate.OperationState, now time.Time) (diag.Message, operation.Reason) {
	if why := restartedSinceSigned(in, s, op); why != diag.None {
		return why, ""
	}
	started := op.Phase == clusterstate.OperationRunning || op.Phase == clusterstate.OperationPaused
	if !core.IsClusterShutdown(op) || !started || core.AwaitsCall(s, op) {
		return diag.None, ""
	}
	if powerHasReturned(in, op) {
		return diag.New("the machines restarted before the shutdown had finished, so it stops no more of them"), ""
	}
	if SentCalls(op) && op.Phase == clusterstate.OperationPaused && HasExpired(op, now) && noneIsStopped(in, op) {
		return diag.Newf("it expired at %s, and every machine that it asked to shut down is running", op.ExpiresAt.Format(time.RFC3339)), ""
	}
	if SentCalls(op) {
		return diag.None, ""
	}
	if HasExpired(op, now) {
		return ExpiredShutdown(op), operation.Expired
	}
	if len(stoppable(in, s)) == 0 && !knowsBoots(op) {
		return diag.New("no machine was shut down, because each is unreachable, paused or not configured"), refusedNothingToDo
	}
	return diag.None, ""
}

// knowsBoots reports whether a running shutdown has recorded a boot. It can then outlast a network
// failure, because it would notice a restart.
func knowsBoots(op *clusterstate.OperationState) bool {
	return op.Phase == clusterstate.OperationRunning && hasRecordedBoots(op)
}

func ExpiredShutdown(op *clusterstate.OperationState) diag.Message {
	return diag.Newf("it expired at %s before it had stopped a machine", op.ExpiresAt.Format(time.RFC3339))
}

// noneIsStopped reports whether every machine that was sent its call has ignored it, or has restarted.
func noneIsStopped(in *core.Input, op *clusterstate.OperationState) bool {
	return op.Shutdown != nil && !slices.ContainsFunc(op.Shutdown.Machines, func(m clusterstate.ShutdownMachine) bool {
		seen, responds := in.Observed(m.Name)
		return m.Sent && (!responds || steps.GoingDown(seen.Stage))
	})
}

// powerHasReturned reports whether a shutdown was interrupted, and every machine that responds has restarted since.
func powerHasReturned(in *core.Input, op *clusterstate.OperationState) bool {
	if op.Shutdown == nil {
		return false
	}
	interrupted := op.Phase == clusterstate.OperationPaused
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
func reportObsoleteShutdowns(in *core.Input, s *clusterstate.State) {
	for _, op := range s.Operations {
		why, _ := obsoleteShutdown(in, s, op, in.Timestamp())
		if why == diag.None || op.Phase != clusterstate.OperationPaused {
			continue
		}
		why = why.With(remedy.Apply.As("end the operation"))
		op.Failure = why
		op.Message = why
		s.Ready.Reword("OperationPaused", diag.Newf("%s: %s", op.Name, why))
	}
}

// supersedeShutdowns ends the earlier cluster shutdowns that are paused, or wait for their machines.
func supersedeShutdowns(s Situation) {
	for _, op := range s.Next.Operations {
		waits := op.Phase == clusterstate.OperationPaused || op.Phase == clusterstate.OperationShutDown
		if core.IsClusterShutdown(op) && waits {
			Finish(s.Decision, op, clusterstate.OperationCancelled, diag.Newf("superseded by %s", s.Op.Name))
		}
	}
}

// declineWhileOff refuses an operation while the cluster is shut down. A second shutdown that waited
// instead would run as soon as the power returns.
func declineWhileOff(s Situation) diag.Message {
	if s.Next.ShutdownStage() != clusterstate.ShutdownOff || s.Etcd.Known { // A paused control plane stays on.
		return diag.None
	}
	return diag.Newf("the cluster is shut down by %s", core.ShuttingDown(s.Next).Name).With(remedy.Do("power it on"))
}
