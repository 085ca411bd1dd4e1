package steps

import (
	"time"

	"ichor.maesh.dev/internal/text/duration"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

// An agent that dies between an intent and its outcome leaves a call that may have been sent. If
// the node proves that it never started, the intent is resolved as if that agent had withdrawn it.
// Its owner then plans the call again, with all its guards.

// Resolver finds the outcome of an intent and updates the next state.
type Resolver func(*Decision, clusterstate.Intent) Outcome

// ResolveWithEvidence passes an intent to its owner's resolver, with the outcome that the node shows
// if none was stored.
func ResolveWithEvidence(d *Decision, intent clusterstate.Intent, resolve Resolver) Outcome {
	kind, memory := core.ActionKind(intent.Action), d.Next.Machines[intent.Machine]
	repeated := core.Repeats(d.Next, intent.Machine, kind, intent.BootID)
	if arrives, untouched := leftNoTrace(d.In, intent); untouched && intent.Outcome == "" && memory != nil && !repeated {
		if !Elapsed(d.In, d.Next, intent, arrives) {
			return Waiting(diag.Newf("%s shows no sign of the %s call, whose result was lost; it is sent again unless it starts within %s",
				intent.Machine, kind, duration.Format(arrives)))
		}
		return resolve(d, NeverStarted(d, intent))
	}
	outcome := resolve(d, intent)
	if repeated && outcome.Result != ResolveWait && !intent.Withdrawn {
		memory.Unstarted = clusterstate.UnstartedCall{}
	}
	return outcome
}

// NeverStarted records that the node has not started a call, and returns its intent as withdrawn.
func NeverStarted(d *Decision, intent clusterstate.Intent) clusterstate.Intent {
	d.Next.Machines[intent.Machine].Unstarted = clusterstate.UnstartedCall{Action: intent.Action, BootID: intent.BootID}
	intent.Withdraw("the machine shows that it never started")
	return intent
}

// leftNoTrace reports whether the node shows that a call has not started, and for how long it still
// can. Calls that wipe data are absent on purpose, and an install shows only in the node's log.
func leftNoTrace(in *core.Input, intent clusterstate.Intent) (arrives time.Duration, untouched bool) {
	seen, ok := in.Observed(intent.Machine)
	if !ok || seen.Mode != talos.ModeConfigured || seen.BootID != intent.BootID || !core.StaysUp(seen.Stage) {
		return 0, false
	}
	// After the call's deadline, Talos waits up to a minute for its sequencer lock, and queues nothing.
	arrives = max(in.Timing.Patience, in.Timing.Call+in.Timing.Patience/2)
	switch core.ActionKind(intent.Action) {
	case core.ActReboot, core.ActShutdown:
		return arrives, true
	case core.ActLegacyUpgrade: // It pulls its image before its sequence starts.
		return core.LegacyUpgradeTimeout(in.Timing) + arrives, true
	case core.ActRestartService: // The restarts that prepare other calls count their own attempts.
		id := intent.Facts.Service
		service, _ := talos.ServiceNamed(seen.Services, id)
		return arrives, intent.Operation != "" && service.State == "Running" && core.StartedFact(seen.Services, id) == intent.Facts.Started
	}
	return 0, false
}
