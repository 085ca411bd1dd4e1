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
	switch a.Kind {
	case core.ActTry:
		s.Rollout = newRollout(s, a, core.PhaseTry, intent)
	case core.ActStage:
		// The machine may not respond again until this rollout is forgotten.
		m := s.Machines[a.Machine]
		m.ConfigDigest, m.PersistentDigest, m.StagedDigest = a.Facts["active"], a.Facts["persistent"], a.Digest
		s.Rollout = newRollout(s, a, core.PhaseStage, intent)
	case core.ActConfirm:
		s.Rollout = cmp.Or(s.Rollout, newRollout(s, a, core.PhaseConfirm, intent))
		s.Rollout.Phase, s.Rollout.Since = core.PhaseConfirm, intent.At
	case core.ActReboot:
		s.Rollout.Phase, s.Rollout.Since, s.Rollout.BootID = core.PhaseReboot, intent.At, a.Boot
	}
}

// newRollout starts a rollout on a machine, keeping earlier failures of the same config.
func newRollout(s *statefile.State, a core.Action, phase string, intent statefile.Intent) *statefile.RolloutState {
	r := &statefile.RolloutState{Machine: a.Machine, Digest: a.Digest, Phase: phase, Since: intent.At, BootID: a.Boot,
		From: cmp.Or(a.Facts["persistent"], a.Facts["active"]), WasReady: a.Facts["ready"] == "yes", Failing: a.Facts["failing"],
		Passed: a.Facts["passed"], Epoch: s.Writer.Epoch}
	if had := s.Rollout; had != nil && had.Machine == a.Machine && had.Digest == a.Digest {
		r.Failures, r.WasReady, r.Failing = had.Failures, had.WasReady, had.Failing
	}
	return r
}

func rolloutKeepsLock(s *statefile.State, _ statefile.Intent, _ steps.Outcome) bool {
	return s.Rollout != nil && s.Rollout.Stopped == "" && s.Rollout.Phase != core.PhaseAgain
}

func reportRollout(d *steps.Decision, intent statefile.Intent, progress core.Verdict) core.Verdict {
	if r := d.Next.Rollout; rebootSent(r, intent.Machine) && r.Stopped == "" {
		d.Verdicts[intent.Machine] = core.Verdictf("RollingOut", "%s is rebooting for a config change", intent.Machine)
	}
	return progress
}

func rebootSent(r *statefile.RolloutState, name string) bool {
	return r != nil && r.Machine == name && r.Phase == core.PhaseReboot
}

func resolveRollout(d *steps.Decision, intent statefile.Intent) steps.Outcome {
	switch {
	case intent.Action != string(core.ActReboot):
		return resolveConfig(d, intent)
	case rebootSent(d.Next.Rollout, intent.Machine):
		return ResolveRolledReboot(d, intent)
	}
	return ResolveRepair(d, intent) // The rollout has ended, so only the new boot is left to await.
}

func resolveConfig(d *steps.Decision, intent statefile.Intent) steps.Outcome {
	memory := d.Next.Machines[intent.Machine]
	if memory == nil || d.Next.Rollout == nil {
		return steps.TimedOut("the machine is no longer in the state")
	}
	seen, ok := d.In.Observed(intent.Machine)
	view := seen.Config
	answered := ok && seen.Mode == talos.ModeConfigured && view.Active != ""
	kind := core.ActionKind(intent.Action)
	switch {
	case answered && kind == core.ActTry && view.Active == intent.Digest:
		d.Next.Rollout.Phase, d.Next.Rollout.Since = core.PhaseTried, d.In.Timestamp()
		core.RestartQuietPeriod(d.In, intent.Machine, memory)
		return steps.Done("the config is active in try mode")
	case answered && kind == core.ActConfirm && view.Active == intent.Digest && view.Persistent == intent.Digest:
		memory.ConfigDigest, memory.PersistentDigest, memory.StagedDigest = intent.Digest, intent.Digest, ""
		d.Next.Rollout.Phase, d.Next.Rollout.Since = core.PhaseSettle, d.In.Timestamp()
		return steps.Done("the config is confirmed")
	case answered && kind == core.ActStage && view.Persistent == intent.Digest:
		memory.ConfigDigest, memory.PersistentDigest = view.Active, intent.Digest
		return steps.Done("the config is staged for the next boot")
	case answered && intent.Outcome == statefile.OutcomeRefused:
		return refusedConfig(d, intent)
	case answered && steps.NoEffect(d.In, d.Next, intent, min(d.In.Timing.TryTimeout, time.Minute)):
		if r := d.Next.Rollout; kind == core.ActConfirm && intent.Outcome != statefile.OutcomeOK && tries(r, view) && view.Active != memory.ConfigDigest {
			r.Phase = core.PhaseTried // The try is still running, and its timeout bounds the retries.
			return steps.Ineffective("the call had no effect")
		}
		if kind == core.ActTry && intent.Outcome == statefile.OutcomeOK {
			// The try reverted before it was observed. The rollout determines why.
			return steps.Ineffective("the tried config is no longer active")
		}
		again(d.In, d.Next, "the call had no effect")
		if r := d.Next.Rollout; kind != core.ActTry && intent.Writer.Epoch != d.Next.Writer.Epoch && r.Stopped == "" {
			r.Failures-- // The agent died, and this non-disruptive call was not the cause.
		}
		return steps.Ineffective("the call had no effect")
	case d.In.IntentAge(intent) > d.In.Timing.ComeBack:
		d.Next.Rollout.Stopped = fmt.Sprintf("%s has been unreachable for %s since its config changed (%s); %s", intent.Machine, d.In.Timing.ComeBack,
			intent.Action, stoppedRemedy)
		return steps.TimedOut("no response")
	}
	return steps.Waiting("waiting for the machine to report the config")
}

// refusedConfig handles a config that the machine rejected or that Ichor did not send.
func refusedConfig(d *steps.Decision, intent statefile.Intent) steps.Outcome {
	r := d.Next.Rollout
	switch {
	case !intent.Withdrawn():
		again(d.In, d.Next, "the machine refused it: "+intent.Message)
		return steps.Ineffective("the machine refused it: " + intent.Message)
	case intent.Action == string(core.ActConfirm):
		r.Phase = core.PhaseTried // The try reverts unless it is confirmed soon.
	case r.Failures > 0:
		r.Phase, r.Since = core.PhaseAgain, d.In.Timestamp()
	default:
		d.Next.Rollout = nil
	}
	return steps.Ineffective(intent.Message)
}

// ResolveRolledReboot waits for a new boot ID. The call is never repeated.
func ResolveRolledReboot(d *steps.Decision, intent statefile.Intent) steps.Outcome {
	r := d.Next.Rollout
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
