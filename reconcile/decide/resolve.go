package decide

import (
	"cmp"
	"fmt"
	"time"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/converge"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/upgrade"
	"ichor.maesh.dev/statefile/clusterstate"
)

// settleIntent returns the outcome of a pending intent, or nil if that is not known yet.
func settleIntent(d *steps.Decision, intent clusterstate.Intent) *core.ResolvedIntent {
	d.Plan.Busy = true
	result, say := Resolve(d.In, d.Next, d.Etcd, intent)
	if result != steps.ResolveWait {
		return &core.ResolvedIntent{Intent: intent, Outcome: say}
	}
	if repair := ops.PendingRepair(d); repair != nil && ops.EndsIntent(d, repair, intent) {
		// Like a call that timed out, it counts as sent.
		d.Next.DropIntent(intent.Machine)
		core.ReleaseLock(d.Next, core.LockJoins)
		interrupt(d, repair)
		return &core.ResolvedIntent{Intent: intent,
			Outcome: diag.Newf("%s on %s: the machine is unreachable, and operation %s ended the wait", intent.Action, intent.Machine, repair.Name)}
	}
	if yieldsToReturn(d, intent) {
		d.Next.DropIntent(intent.Machine) // It counts as sent too, and its work goes on waiting for the machine.
		return &core.ResolvedIntent{Intent: intent,
			Outcome: diag.Newf("%s on %s: the machine is unreachable, and %s returns to its previous config meanwhile", intent.Action, intent.Machine, d.NextReturn)}
	}
	d.Cluster = converge.ReportPending(d, intent, say)
	if op := core.OperationOf(d.Next, intent.Operation); op != nil && !d.Cluster.None() {
		d.Verdicts[intent.Machine] = core.Verdictf("Operating", "%s is busy with operation %s: %s", intent.Machine, op.Name, op.Message)
	}
	return nil
}

// yieldsToReturn reports whether a return ends the wait for the outcome of a reboot. A machine that responds may
// still be acting on the call, and the repair of a join has no other record of its wait.
func yieldsToReturn(d *steps.Decision, intent clusterstate.Intent) bool {
	_, responds := d.In.Observed(intent.Machine)
	if intent.Action != string(core.ActReboot) || responds || activity.Join.HasLock(d.Next) {
		return false
	}
	quiet := steps.Elapsed(d.In, d.Next, intent, d.In.Timing.WriterQuiet)
	return quiet && steps.YieldsToReturn(d, intent.Machine, d.In.IntentAge(intent))
}

// settleWave settles the intent of each flight, and reports whether all are resolved.
func settleWave(d *steps.Decision) bool {
	for _, intent := range d.Next.Intents() {
		if resolved := settleIntent(d, *intent); resolved != nil {
			d.Plan.ResolvedInWave = append(d.Plan.ResolvedInWave, resolved)
		}
	}
	d.Cluster = core.Verdict{} // The machines report their calls.
	return !core.WaveWaits(d.Next)
}

// yieldToRepair ends the work that waits for a machine whose repair has been signed.
func yieldToRepair(d *steps.Decision) {
	if repair := ops.PendingRepair(d); repair != nil {
		interrupt(d, repair)
	}
}

func interrupt(d *steps.Decision, repair *clusterstate.OperationState) {
	why := fmt.Sprintf("operation %s ended the wait for %s", repair.Name, repair.Target)
	ops.Supersede(d, repair)
	upgrade.Interrupt(d, repair.Target, why)
	// A tried config reverts, and a rollback ends, sooner than a reboot would.
	rollingBack := d.Next.FlightOf(repair.Target).Rollback != nil
	if _, responds := d.In.Observed(repair.Target); !responds || !rollingBack && activity.Check(d.Next, activity.Queues, activity.FirstConfig, nil).Why == diag.None {
		converge.Interrupt(d.Next, repair.Target, why)
	}
}

// Resolve determines the outcome of a pending intent and applies it to next. The message
// describes the outcome or what is still awaited.
func Resolve(in *core.Input, next *clusterstate.State, etcd core.EtcdView, intent clusterstate.Intent) (steps.Resolution, diag.Message) {
	what := fmt.Sprintf("%s on %s (started %s, %s)", intent.Action, intent.Machine, intent.At.Format(time.RFC3339),
		cmp.Or(string(intent.Outcome), "no outcome recorded"))
	if intent.Writer.Epoch != next.Writer.Epoch && in.TimeAsWriter(next) < in.Timing.WriterQuiet {
		return steps.ResolveWait, diag.Newf("another writer started %s; waiting %s before continuing", what, in.Timing.WriterQuiet)
	}
	if in.Sending[intent.Nonce] && intent.Outcome == "" {
		if core.ActionKind(intent.Action) == core.ActInstall {
			in.AwaitCall(intent, core.InstallTimeout(in.Timing)) // The gate ends the call then.
		}
		return steps.ResolveWait, diag.New(what + ": the call has not returned")
	}
	resolve := converge.Resolver(intent)
	if resolve == nil && intent.Operation == "" {
		return steps.ResolveWait, diag.Newf("another version of Ichor started %s and must finish it", what)
	} else if resolve == nil {
		resolve = ops.ResolveOperation
	}
	outcome := steps.ResolveWithEvidence(&steps.Decision{In: in, Next: next, Etcd: etcd}, intent, resolve)
	if outcome.Result != steps.ResolveWait {
		converge.EndIntent(next, intent, outcome)
	}
	return outcome.Result, diag.Newf("%s: %s", what, outcome.Message)
}
