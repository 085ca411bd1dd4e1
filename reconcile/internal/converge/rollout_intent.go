package converge

import (
	"cmp"
	"fmt"
	"time"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

func recordRollout(s *statefile.State, a core.Action, intent statefile.Intent) {
	r := core.FlightOf(s, a.Machine).Rollout
	switch a.Kind {
	case core.ActTry:
		r = newRollout(s, a, core.PhaseTry, intent)
	case core.ActStage:
		steps.RecordStaged(s, a)
		r = newRollout(s, a, core.PhaseStage, intent)
	case core.ActConfirm:
		r = cmp.Or(r, newRollout(s, a, core.PhaseConfirm, intent))
		r.Phase, r.Since = core.PhaseConfirm, intent.At
	case core.ActReboot:
		r.Phase, r.Since, r.BootID = core.PhaseReboot, intent.At, a.Boot
	}
	setRollout(s, a.Machine, r)
	if a.Kind != core.ActReboot {
		steps.RecordUnproved(s, a, r.From)
	}
}

// newRollout starts a rollout on a machine, keeping earlier failures of the same config.
func newRollout(s *statefile.State, a core.Action, phase string, intent statefile.Intent) *statefile.RolloutState {
	r := &statefile.RolloutState{Machine: a.Machine, Digest: a.Digest, Phase: phase, Since: intent.At, BootID: a.Boot,
		From: cmp.Or(a.Facts["persistent"], a.Facts["active"]), WasReady: a.Facts["ready"] == "yes", Failing: a.Facts["failing"],
		Passed: a.Facts["passed"], Epoch: s.Writer.Epoch}
	if had := core.FlightOf(s, a.Machine).Rollout; had != nil && had.Digest == a.Digest {
		r.Failures, r.WasReady, r.Failing = had.Failures, had.WasReady, had.Failing
	}
	return r
}

func rolloutKeepsLock(s *statefile.State, _ statefile.Intent, _ steps.Outcome) bool {
	return needsLock(s)
}

func reportRollout(d *steps.Decision, intent statefile.Intent, progress core.Verdict) core.Verdict {
	if r := core.FlightOf(d.Next, intent.Machine).Rollout; rebootSent(r) && r.Stopped == "" {
		d.Verdicts[intent.Machine] = core.Verdictf("RollingOut", "%s is rebooting for a config change", intent.Machine)
	}
	return progress
}

func rebootSent(r *statefile.RolloutState) bool { return r != nil && r.Phase == core.PhaseReboot }

func resolveRollout(d *steps.Decision, intent statefile.Intent) steps.Outcome {
	switch r := core.FlightOf(d.Next, intent.Machine).Rollout; {
	case intent.Action != string(core.ActReboot):
		return resolveConfig(d, r, intent)
	case rebootSent(r):
		return resolveRolledReboot(d, r, intent)
	}
	return ResolveRepair(d, intent) // The rollout has ended, so only the new boot is left to await.
}

func resolveConfig(d *steps.Decision, r *statefile.RolloutState, intent statefile.Intent) steps.Outcome {
	memory := d.Next.Machines[intent.Machine]
	if memory == nil || r == nil {
		return steps.TimedOut("the machine is no longer in the state")
	}
	seen, ok := d.In.Observed(intent.Machine)
	view := seen.Config
	answered := ok && seen.Mode == talos.ModeConfigured && view.Active != ""
	kind := core.ActionKind(intent.Action)
	switch {
	case answered && kind == core.ActTry && view.Active == intent.Digest:
		r.Phase, r.Since = core.PhaseTried, d.In.Timestamp()
		core.RestartQuietPeriod(d.In, intent.Machine, memory)
		return steps.Done("the config is active in try mode")
	case answered && kind == core.ActConfirm && view.Active == intent.Digest && view.Persistent == intent.Digest:
		memory.ConfigDigest, memory.PersistentDigest, memory.StagedDigest = intent.Digest, intent.Digest, ""
		r.Phase, r.Since = core.PhaseSettle, d.In.Timestamp()
		return steps.Done("the config is confirmed")
	case answered && kind == core.ActStage && view.Persistent == intent.Digest:
		memory.ConfigDigest, memory.PersistentDigest = view.Active, intent.Digest
		return steps.Done("the config is staged for the next boot")
	case answered && intent.Outcome == statefile.OutcomeRefused:
		return refusedConfig(d, r, intent)
	case answered && steps.NoEffect(d.In, d.Next, intent, min(d.In.Timing.TryTimeout, time.Minute)):
		if kind == core.ActConfirm && intent.Outcome != statefile.OutcomeOK && tries(r, view) && view.Active != memory.ConfigDigest {
			r.Phase = core.PhaseTried // The try is still running, and its timeout bounds the retries.
			return steps.Ineffective("the call had no effect")
		}
		if kind == core.ActTry && intent.Outcome == statefile.OutcomeOK {
			// The try reverted before it was observed. The rollout determines why.
			if d.In.SuspendedSince(intent.At) {
				r.Epoch = 0 // Nobody watched it, so that is not the change's fault.
			}
			return steps.Ineffective("the tried config is no longer active")
		}
		again(d.In, d.Next, r, "the call had no effect")
		if kind != core.ActTry && intent.Writer.Epoch != d.Next.Writer.Epoch && r.Stopped == "" {
			r.Failures-- // The agent died, and this non-disruptive call was not the cause.
		}
		return steps.Ineffective("the call had no effect")
	case !answered && d.In.IntentAge(intent) > d.In.Timing.ComeBack:
		r.Stopped = fmt.Sprintf("%s has been unreachable for %s since its config changed (%s); %s", intent.Machine, d.In.Timing.ComeBack,
			intent.Action, stoppedRemedy)
		return steps.TimedOut("no response")
	}
	return steps.Waiting("waiting for the machine to report the config")
}

// refusedConfig handles a config that the machine rejected or that Ichor did not send.
func refusedConfig(d *steps.Decision, r *statefile.RolloutState, intent statefile.Intent) steps.Outcome {
	switch {
	case !intent.Withdrawn():
		again(d.In, d.Next, r, "the machine refused it: "+intent.Message)
		return steps.Ineffective("the machine refused it: " + intent.Message)
	case intent.Action == string(core.ActConfirm):
		r.Phase = core.PhaseTried // The try reverts unless it is confirmed soon.
	case r.Failures > 0:
		r.Phase, r.Since = core.PhaseAgain, d.In.Timestamp()
	default:
		setRollout(d.Next, r.Machine, nil)
	}
	return steps.Ineffective(intent.Message)
}

// resolveRolledReboot waits for a new boot ID.
func resolveRolledReboot(d *steps.Decision, r *statefile.RolloutState, intent statefile.Intent) steps.Outcome {
	if intent.Outcome == statefile.OutcomeRefused {
		r.Phase = core.PhaseDrain
		if failure := steps.RefusedByMachine(intent).Failure; failure != "" {
			r.Failures++
			r.Phase, r.Since, r.Cause = core.PhaseUncordon, d.In.Timestamp(), failure
			if r.Failures >= maxFailures {
				r.Stopped = failure + "; the rollout is stopped until Git changes"
			}
		}
		return steps.Ineffective(intent.Message)
	}
	e := steps.ResolveReboot(d.In, intent)
	if e.Failure != "" {
		way := "the request is not repeated; run 'ichor node reboot " + intent.Machine + "', or change the config in Git"
		if _, answers := d.In.Observed(intent.Machine); !answers {
			way = "the request is not repeated; check its console, because the change may have made it unreachable; " + stoppedRemedy
		}
		r.Stopped = fmt.Sprintf("%s did not reboot for a config change within %s (%s%s); %s", intent.Machine, d.In.Timing.Return, steps.DescribeBoot(d.In, intent), steps.ResponseNote(d.In, intent), way)
	}
	return e
}
