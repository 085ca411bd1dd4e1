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
		if upgrade.Owns(intent) && d.Next.Upgrade != nil {
			upgrade.ReportIntent(d, intent)
			return false
		}
		d.Cluster = core.Verdict{Reason: "InProgress", Message: say}
		if converge.BootstrapFailure(d.In, intent) != "" {
			d.Cluster.Reason = "BootstrapFailed"
		}
		if r := d.Next.Rollout; r != nil && r.Machine == intent.Machine && r.Phase == core.PhaseReboot && r.Stopped == "" && intent.Operation == "" {
			d.Verdicts[intent.Machine] = core.Verdictf("RollingOut", "%s is rebooting for a config change", intent.Machine)
		}
		if op := core.OperationOf(d.Next, intent.Operation); op != nil {
			d.Verdicts[intent.Machine] = core.Verdictf("Operating", "%s is busy with operation %s: %s", intent.Machine, op.Name, op.Message)
		}
		return false
	}
	d.Plan.Resolved = &core.ResolvedIntent{Intent: intent, Outcome: say}
	d.Plan.Busy = true
	return true
}

// yieldToRepair ends the work that waits for a machine whose repair has been signed.
func yieldToRepair(d *steps.Decision) {
	if repair := ops.PendingRepair(d); repair != nil {
		interrupt(d, repair)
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
	var result steps.Resolution
	var say string
	switch kind := core.ActionKind(intent.Action); {
	case upgrade.Owns(intent):
		outcome := upgrade.Resolve(&steps.Decision{In: in, Next: next, Etcd: etcd}, intent)
		result, say = outcome.Result, outcome.Message
	case intent.Operation != "" && kind != core.ActBootstrap:
		result, say = ops.ResolveOperation(in, next, intent, etcd)
	case converge.OwnResolvers[kind] == nil:
		return steps.ResolveWait, fmt.Sprintf("another version of Ichor started %s and must finish it", what)
	default:
		result, say = converge.OwnResolvers[kind](in, next, intent, etcd)
	}
	if result != steps.ResolveWait {
		next.Intent = nil
		if r := next.Rollout; r == nil || r.Stopped != "" || r.Phase == core.PhaseAgain {
			core.ReleaseLock(next, core.LockRollout)
		}
		core.ReleaseLock(next, core.LockJoins)
		core.ReleaseLock(next, core.LockDefragment)
		if result != steps.ResolveNoEffect || intent.Action != string(core.ActBootstrap) {
			core.ReleaseLock(next, core.LockBootstrap)
		}
	}
	return result, fmt.Sprintf("%s: %s", what, say)
}
