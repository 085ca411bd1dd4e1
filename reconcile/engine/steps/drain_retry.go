package steps

import (
	"fmt"
	"strings"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/kube/drain"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// After a drain has failed, every further one needs a permit, which lasts for one attempt. An agent
// grants it when a dry run passes, and a foreground run grants one of its own. Neither does so after
// maxDrainAttempts, because a dry run cannot show that a drain will succeed. A signature always does.

// maxDrainAttempts is how often a machine's pods are evicted in vain before a person must decide.
const maxDrainAttempts = 3

// DrainSettings identifies the settings that a drain failed with. New ones start the count again.
func DrainSettings(in *core.Input) string {
	spec := in.Cluster.Object.Spec.Rollout.Drain
	return fmt.Sprintf("timeout=%s force=%t", spec.Limit(), spec.Force)
}

// RecordFailedDrain ends an attempt, and uses up its permit. e is nil if the drain has not begun.
func RecordFailedDrain(d *Decision, machine string, e *clusterstate.Evacuation, why diag.Message) {
	memory := d.Next.Machines[machine]
	if memory.FailedDrain == nil {
		memory.FailedDrain = &clusterstate.FailedDrain{}
	}
	failed := memory.FailedDrain
	if reachedNode(e) {
		failed.Attempts++
	}
	failed.Permitted = false
	failed.Settings = DrainSettings(d.In)
	failed.Epoch = d.Next.Writer.Epoch
	failed.Cause = why
}

// RecordInterruptedDrain counts a drain that a commit ends before it has finished. Frequent
// commits would otherwise repeat it forever, because it would never reach its timeout.
func RecordInterruptedDrain(d *Decision, machine string, e *clusterstate.Evacuation) {
	if !reachedNode(e) || drain.Over(e) {
		return
	}
	why := diag.Newf("could not drain %s before Git changed", machine)
	d.In.RequestKubernetes()
	if d.In.Kubernetes != nil {
		if last := d.In.Kubernetes.LastDrain(core.DrainKey(machine, e)); last != nil {
			why = diag.Newf("%s: %s", why, drain.Remaining(last)).With(adviceRemedies(last.Advice())...)
		}
	}
	RecordFailedDrain(d, machine, e, why)
	failed := d.Next.Machines[machine].FailedDrain
	failed.Permitted = !exhausted(failed) // It might have succeeded in the time that it had left.
}

// reachedNode reports whether a drain has got as far as its cordon.
func reachedNode(e *clusterstate.Evacuation) bool { return e != nil && e.NodeUID != "" }

func exhausted(failed *clusterstate.FailedDrain) bool { return failed.Attempts >= maxDrainAttempts }

// seekDrainPermit reports whether a machine may be drained, after granting any permit that is due.
func seekDrainPermit(d *Decision, machine string) bool {
	failed := d.Next.Machines[machine].FailedDrain
	switch {
	case failed == nil, failed.Permitted:
		return true
	case exhausted(failed), d.In.OnlyOperations:
		return false
	case d.In.Foreground:
		failed.Permitted = failed.Epoch != d.Next.Writer.Epoch
	default:
		failed.Permitted = d.In.Job(dryRun(d, machine)).Done
	}
	return failed.Permitted
}

func dryRun(d *Decision, machine string) core.Action {
	failed := d.Next.Machines[machine].FailedDrain
	return core.Action{
		Kind: core.ActPreviewDrain, Machine: machine, Attempt: failed.Attempts, Digest: failed.Settings,
		Force: d.In.Cluster.Object.Spec.Rollout.Drain.Force, Why: diag.New("testing the drain of " + machine),
	}
}

// AwaitDrainRetry returns what a failed drain waits for, or diag.None once it may be repeated.
// operation signs the reboot or the upgrade that needs the drain.
func AwaitDrainRetry(d *Decision, machine string, operation remedy.Remedy) diag.Message {
	if seekDrainPermit(d, machine) {
		return diag.None
	}
	why := DescribeFailedDrain(d, machine, operation)
	d.Plan.Waits.Add(core.Wait{Machine: machine, Message: why, EndedBy: core.Person})
	return why
}

// DescribeFailedDrain returns why a machine's drain has failed, when it is repeated, and the remedies.
func DescribeFailedDrain(d *Decision, machine string, operation remedy.Remedy) diag.Message {
	failed := d.Next.Machines[machine].FailedDrain
	why := failed.Cause
	if result := d.In.LastJobResult(dryRun(d, machine)); result.Failure != "" {
		advice := strings.FieldsFunc(result.Output, func(r rune) bool { return r == '\n' })
		why = diag.Newf("cannot drain %s: %s", machine, result.Failure).With(adviceRemedies(advice)...)
	}
	fix, lastResort := FailedDrainRemedies(d.In, machine, operation)
	why = why.With(fix)
	retry := core.Retry(machine)
	if op := PausedDisruption(d.Next, machine); op != nil {
		retry = core.Resume(op)
	}
	if exhausted(failed) {
		why = why.Map(func(r remedy.Remedy) remedy.Remedy { return r.Then(retry) })
		return diag.Newf("%s; after %d attempts, the drain is repeated only on request", why, failed.Attempts).With(lastResort)
	}
	when := "once a dry run of its evictions passes"
	if d.In.Foreground {
		when = "by the next run"
	}
	return diag.Newf("%s; the drain is repeated %s", why, when).With(retry.When("to repeat it now"), lastResort)
}

// FailedDrainRemedies returns what lets a drain succeed, and how to do without it. Skipping the
// drain does not help a machine that is unreachable.
func FailedDrainRemedies(in *core.Input, machine string, operation remedy.Remedy) (fix, lastResort remedy.Remedy) {
	if _, responds := in.Observed(machine); !responds {
		return remedy.Do("start it"), core.RemoveIfDown(in, machine)
	}
	return remedy.Do("let its pods be evicted"), SkipDrainRemedy(operation)
}

// PausedDisruption returns the paused reboot or upgrade of a machine, or nil. Its resume is the
// request for another drain, and a retry beside it would reboot the machine twice.
func PausedDisruption(s *clusterstate.State, machine string) *clusterstate.OperationState {
	return core.FindOperation(s, func(op *clusterstate.OperationState) bool {
		drains := op.Action == schema.ActionReboot && op.Sent[string(core.ActReboot)] == 0 || op.Action == schema.ActionUpgrade
		return drains && op.Target == machine && op.Phase == clusterstate.OperationPaused
	})
}

func adviceRemedies(advice []string) []remedy.Remedy {
	return xslices.Map(advice, func(text string) remedy.Remedy { return remedy.Do("%s", text) })
}
