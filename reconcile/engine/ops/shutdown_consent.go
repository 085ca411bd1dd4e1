package ops

import (
	"slices"
	"time"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// A shutdown is signed for the boots that run at that time. If the machines have booted since, the
// occasion has passed, and Ichor could not power them on again.

// awaitsFirstCall reports whether an operation is a shutdown that has sent nothing. A cluster
// shutdown that has recorded its machines' boots follows those instead.
func awaitsFirstCall(op *clusterstate.OperationState) bool {
	isShutdown := core.IsClusterShutdown(op) || op.Action == schema.ActionShutdown
	return isShutdown && !op.Phase.Over() && op.Sent[string(core.ActShutdown)] == 0 && !hasRecordedBoots(op)
}

func hasRecordedBoots(op *clusterstate.OperationState) bool {
	return op.Shutdown != nil && slices.ContainsFunc(op.Shutdown.Machines, func(m clusterstate.ShutdownMachine) bool { return m.BootID != "" })
}

// shutsDown reports whether a shutdown is for the named machine.
func shutsDown(op *clusterstate.OperationState, name string) bool {
	return core.IsClusterShutdown(op) || op.Target == name
}

// trackQueuedBoots records the boots that a shutdown finds, and the machines that other work restarts meanwhile.
func trackQueuedBoots(in *core.Input, s *clusterstate.State, op *clusterstate.OperationState) {
	if !awaitsFirstCall(op) {
		op.QueuedBoots = nil
		return
	}
	if op.QueuedBoots == nil {
		op.QueuedBoots = map[string]clusterstate.QueuedBoot{}
	}
	for name, memory := range s.Machines {
		seen, _ := in.Observed(name)
		boot, recorded := op.QueuedBoots[name]
		switch {
		case !shutsDown(op, name):
		case awaitsRestart(s, name) && seen.BootID == s.FlightOf(name).Intent.BootID:
			op.QueuedBoots[name] = clusterstate.QueuedBoot{Restarted: true}
		case awaitsRestart(s, name), boot.Restarted && boot.BootID == "", !recorded && followedRestart(in, s, op, name):
			op.QueuedBoots[name] = clusterstate.QueuedBoot{BootID: seen.BootID, Restarted: true}
		case !recorded && memory.BootID != "":
			op.QueuedBoots[name] = clusterstate.QueuedBoot{BootID: memory.BootID}
		}
	}
}

// restartingCalls end the boot of their machine.
var restartingCalls = []core.ActionKind{core.ActReboot, core.ActReset, core.ActResetMachine, core.ActLegacyUpgrade, core.ActFirstConfig}

// awaitsRestart reports whether Ichor has asked a machine to restart, and has not seen the result. Other
// work on the machine does not explain a new boot, because the power may have failed during it.
func awaitsRestart(s *clusterstate.State, name string) bool {
	intent := s.FlightOf(name).Intent
	return intent != nil && slices.Contains(restartingCalls, core.ActionKind(intent.Action))
}

// followedRestart reports whether other work saw a machine restart after a shutdown was signed, but before it arrived.
func followedRestart(in *core.Input, s *clusterstate.State, op *clusterstate.OperationState, name string) bool {
	seen, _ := in.Observed(name)
	knownBoot := seen.BootID == in.Record(name).BootID
	return knownBoot && seen.BootedAt.After(signedBy(op)) && core.LockOwner(s) != op && steps.BeingChanged(s, name)
}

// restartedSinceSigned returns why a shutdown ends before its first call, or diag.None. It ends if each
// of its machines that responds has booted since it was signed, and there is one.
func restartedSinceSigned(in *core.Input, s *clusterstate.State, op *clusterstate.OperationState) diag.Message {
	if !awaitsFirstCall(op) || core.AwaitsCall(s, op) {
		return diag.None
	}
	signed := signedBy(op)
	var restarted []string
	for _, name := range stoppable(in, s) {
		seen, _ := in.Observed(name)
		boot, recorded := op.QueuedBoots[name]
		causedByIchor := boot.Restarted && (boot.BootID == "" || boot.BootID == seen.BootID)
		if !shutsDown(op, name) || seen.BootID == "" || causedByIchor {
			continue
		}
		hasNewBoot := recorded && seen.BootID != boot.BootID
		if !hasNewBoot && !seen.BootedAt.After(signed) {
			return diag.None
		}
		restarted = append(restarted, name)
	}
	if len(restarted) == 0 {
		return diag.None
	}
	again := remedy.Run("ichor cluster shutdown CLUSTER")
	if !core.IsClusterShutdown(op) {
		again = remedy.Run("ichor node shutdown %s", op.Target)
	}
	return diag.Newf("%s restarted after the shutdown was signed, so it stops no machine", SomeOf(restarted)).
		With(again.When("if it is still needed"))
}

// signedBy returns the latest time at which an operation can have been signed.
func signedBy(op *clusterstate.OperationState) time.Time {
	at := op.AcceptedAt // The signer's clock may be ahead.
	if spec, refusal := SpecOf(op); refusal == nil && spec.CreatedAt.Before(at) {
		at = spec.CreatedAt
	}
	return at.Add(time.Second) // Files have whole seconds.
}
