package decide

import (
	"cmp"
	"fmt"
	"time"

	"ichor.maesh.dev/reconcile/internal/activity"
	"ichor.maesh.dev/reconcile/internal/converge"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/ops"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/reconcile/internal/upgrade"
	"ichor.maesh.dev/statefile"
)

// settleIntent reports whether it resolved the pending intent. If not, nothing else may run.
func settleIntent(d *steps.Decision) bool {
	intent := *d.Next.Intent
	result, say := Resolve(d.In, d.Next, d.Etcd)
	if result == steps.ResolveWait {
		d.Plan.Busy = true
		if repair := ops.PendingRepair(d); repair != nil && ops.EndsIntent(d, repair) {
			// Like a call that timed out, it counts as sent.
			d.Plan.Resolved = &core.ResolvedIntent{Intent: intent,
				Outcome: fmt.Sprintf("%s on %s: the machine is unreachable, and operation %s ended the wait", intent.Action, intent.Machine, repair.Name)}
			d.Next.Intent = nil
			core.ReleaseLock(d.Next, core.LockJoins)
			interrupt(d, repair)
			return true
		}
		d.Cluster = converge.ReportPending(d, intent, say)
		if op := core.OperationOf(d.Next, intent.Operation); op != nil && !d.Cluster.None() {
			d.Verdicts[intent.Machine] = core.Verdictf("Operating", "%s is busy with operation %s: %s", intent.Machine, op.Name, op.Message)
		}
		return false
	}
	d.Plan.Resolved = &core.ResolvedIntent{Intent: intent, Outcome: say}
	d.Plan.Busy = true
	return true
}

// settleWave is settleIntent for each worker of a wave. It reports whether all are resolved.
func settleWave(d *steps.Decision) bool {
	resolved := d.Plan.Resolved
	for _, name := range core.Wave(d.Next) {
		core.Focus(d.Next, name, func() {
			if d.Next.Intent != nil && settleIntent(d) {
				d.Plan.ResolvedInWave = append(d.Plan.ResolvedInWave, d.Plan.Resolved)
			}
		})
	}
	d.Plan.Resolved, d.Cluster = resolved, core.Verdict{} // The machines report their calls.
	if len(d.Next.Flights) == 0 && len(d.Plan.ResolvedInWave) > 0 {
		core.ReleaseLock(d.Next, core.LockRollout) // Every first call was withdrawn.
	}
	return !core.WaveWaits(d.Next)
}

// yieldToRepair ends the work that waits for a machine whose repair has been signed.
func yieldToRepair(d *steps.Decision) {
	if repair := ops.PendingRepair(d); repair != nil {
		core.Focus(d.Next, repair.Target, func() { interrupt(d, repair) })
	}
}

func interrupt(d *steps.Decision, repair *statefile.OperationState) {
	why := fmt.Sprintf("operation %s ended the wait for %s", repair.Name, repair.Target)
	ops.Supersede(d, repair)
	upgrade.Interrupt(d, repair.Target, why)
	// A tried config reverts, and a rollback ends, sooner than a reboot would.
	if _, responds := d.In.Observed(repair.Target); !responds || d.Next.Rollback == nil && activity.Check(d.Next, activity.Queues, activity.FirstConfig, nil).Why == "" {
		converge.Interrupt(d.Next, repair.Target, why)
	}
}

// Resolve determines the outcome of the pending intent and applies it to next. The message
// describes the outcome or what is still awaited.
func Resolve(in *core.Input, next *statefile.State, etcd core.EtcdView) (steps.Resolution, string) {
	intent := *next.Intent
	what := fmt.Sprintf("%s on %s (started %s, %s)", intent.Action, intent.Machine, intent.At.Format(time.RFC3339),
		cmp.Or(string(intent.Outcome), "no outcome recorded"))
	if intent.Writer.Epoch != next.Writer.Epoch && in.TimeAsWriter(next) < in.Timing.WriterQuiet {
		return steps.ResolveWait, fmt.Sprintf("another writer started %s; waiting %s before continuing", what, in.Timing.WriterQuiet)
	}
	if in.Sending[intent.Nonce] && intent.Outcome == "" {
		return steps.ResolveWait, what + ": the call has not returned"
	}
	resolve := converge.Resolver(intent)
	if resolve == nil && intent.Operation == "" {
		return steps.ResolveWait, fmt.Sprintf("another version of Ichor started %s and must finish it", what)
	} else if resolve == nil {
		resolve = ops.ResolveOperation
	}
	outcome := resolve(&steps.Decision{In: in, Next: next, Etcd: etcd}, intent)
	if outcome.Result != steps.ResolveWait {
		converge.EndIntent(next, outcome)
	}
	return outcome.Result, fmt.Sprintf("%s: %s", what, outcome.Message)
}
