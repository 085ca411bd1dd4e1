package converge

import (
	"cmp"
	"strings"
	"time"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/canary"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

func recordRollout(s *clusterstate.State, a core.Action, intent clusterstate.Intent) {
	r := s.FlightOf(a.Machine).Rollout
	switch a.Kind {
	case core.ActTry:
		r = newRollout(s, a, clusterstate.PhaseTry, intent)
	case core.ActStage:
		canary.RecordStaged(s, a)
		r = newRollout(s, a, clusterstate.PhaseStage, intent)
	case core.ActConfirm:
		r = cmp.Or(r, newRollout(s, a, clusterstate.PhaseConfirm, intent))
		r.Phase = clusterstate.PhaseConfirm
		r.Since = intent.At
	case core.ActReboot:
		r.Phase = clusterstate.PhaseReboot
		r.Since = intent.At
		r.BootID = a.Boot
	}
	setRollout(s, a.Machine, r)
	if a.Kind != core.ActReboot {
		canary.RecordUnproved(s, a, r.From)
	}
}

// newRollout starts a rollout on a machine, keeping earlier failures of the same config.
func newRollout(s *clusterstate.State, a core.Action, phase clusterstate.RolloutPhase, intent clusterstate.Intent) *clusterstate.RolloutState {
	r := &clusterstate.RolloutState{Machine: a.Machine, Digest: a.Digest, Phase: phase, Since: intent.At, BootID: a.Boot,
		From: cmp.Or(a.Facts["persistent"], a.Facts["active"]), WasReady: a.Facts["ready"] == "yes", Failing: listedFact(a, "failing"),
		Passed: listedFact(a, "passed"), RestartsEtcd: a.Facts["etcd"] != "", Epoch: s.Writer.Epoch}
	if had := s.FlightOf(a.Machine).Rollout; had != nil && had.Digest == a.Digest {
		r.Failures = had.Failures
		r.WasReady = had.WasReady
		r.Failing = had.Failing
	}
	return r
}

func rolloutKeepsLock(s *clusterstate.State, _ clusterstate.Intent, _ steps.Outcome) bool {
	return needsLock(s)
}

func reportRollout(d *steps.Decision, intent clusterstate.Intent, progress core.Verdict) core.Verdict {
	if r := d.Next.FlightOf(intent.Machine).Rollout; rebootSent(r) && r.Stopped == diag.None {
		d.Verdicts[intent.Machine] = core.Verdictf("RollingOut", "%s is rebooting for a config change", intent.Machine)
	}
	return progress
}

func rebootSent(r *clusterstate.RolloutState) bool {
	return r != nil && r.Phase == clusterstate.PhaseReboot
}

func resolveRollout(d *steps.Decision, intent clusterstate.Intent) steps.Outcome {
	switch r := d.Next.FlightOf(intent.Machine).Rollout; {
	case intent.Action != string(core.ActReboot):
		return resolveConfig(d, r, intent)
	case rebootSent(r):
		return resolveRolledReboot(d, r, intent)
	}
	return ResolveRepair(d, intent) // The rollout has ended, so only the new boot is left to await.
}

func resolveConfig(d *steps.Decision, r *clusterstate.RolloutState, intent clusterstate.Intent) steps.Outcome {
	memory := d.Next.Machines[intent.Machine]
	if memory == nil || r == nil {
		return steps.TimedOut("the machine is no longer in the state")
	}
	seen, ok := d.In.Observed(intent.Machine)
	view := seen.Config
	answered := ok && seen.Mode == talos.ModeConfigured && view.Active != ""
	if !answered {
		if intent.Action == string(core.ActTry) { // Talos then rolls back a config that has cut the machine off.
			d.In.AwaitCall(intent, core.TryTimeout(d.In.Timing, memory.Role == string(schema.RoleControlPlane)))
		}
		if d.In.AwaitCall(intent, d.In.Timing.ComeBack).Running() {
			return steps.Waiting(diag.New("waiting for the machine to report the config"))
		}
		r.Stopped = diag.Newf("%s has been unreachable for %s since its config changed (%s); the rollout is stopped",
			intent.Machine, d.In.Timing.ComeBack, intent.Action).With(stoppedRemedies...)
		return steps.TimedOut("no response")
	}
	active := view.Active == intent.Digest
	stored := view.Persistent == intent.Digest
	switch kind := core.ActionKind(intent.Action); {
	case kind == core.ActTry && active:
		r.Phase = clusterstate.PhaseTried
		r.Since = d.In.Timestamp()
		core.RestartQuietPeriod(d.In, intent.Machine, memory)
		return steps.Done(diag.New("the config is active in try mode"))
	case kind == core.ActConfirm && active && stored:
		memory.ConfigDigest = intent.Digest
		memory.PersistentDigest = intent.Digest
		memory.StagedDigest = ""
		r.Phase = clusterstate.PhaseSettle
		r.Since = d.In.Timestamp()
		return steps.Done(diag.New("the config is confirmed"))
	case kind == core.ActStage && stored:
		memory.ConfigDigest = view.Active
		memory.PersistentDigest = intent.Digest
		return steps.Done(diag.New("the config is staged for the next boot"))
	case intent.Outcome == clusterstate.OutcomeRefused:
		return refusedConfig(d, r, intent)
	case steps.NoEffect(d.In, d.Next, intent, min(d.In.Timing.TryTimeout, time.Minute)):
		return ineffectiveConfig(d, r, intent, view)
	}
	return steps.Waiting(diag.New("waiting for the machine to report the config"))
}

// ineffectiveConfig handles a config that the machine has neither refused nor shown.
func ineffectiveConfig(d *steps.Decision, r *clusterstate.RolloutState, intent clusterstate.Intent, view core.ConfigView) steps.Outcome {
	kind := core.ActionKind(intent.Action)
	accepted := intent.Outcome == clusterstate.OutcomeOK
	stillTrying := tries(r, view) && view.Active != d.Next.Machines[intent.Machine].ConfigDigest
	if kind == core.ActConfirm && !accepted && stillTrying {
		r.Phase = clusterstate.PhaseTried // The timeout of the try bounds the retries.
		return steps.Ineffective("the call had no effect")
	}
	if kind == core.ActTry && accepted {
		// The try reverted before it was observed. The rollout determines why.
		if d.In.SuspendedSince(intent.At) {
			r.Epoch = 0 // Nobody watched it, so that is not the change's fault.
		}
		return steps.Ineffective("the tried config is no longer active")
	}
	again(d.In, d.Next, r, diag.New("the call had no effect"))
	agentDied := intent.Writer.Epoch != d.Next.Writer.Epoch
	if kind != core.ActTry && agentDied && !phaseOf(r).stopped() {
		r.Failures-- // This call disrupts nothing, so it was not the cause.
	}
	return steps.Ineffective("the call had no effect")
}

// refusedConfig handles a config that the machine rejected or that Ichor did not send.
func refusedConfig(d *steps.Decision, r *clusterstate.RolloutState, intent clusterstate.Intent) steps.Outcome {
	switch {
	case !intent.Withdrawn:
		again(d.In, d.Next, r, diag.Newf("the machine refused it: %s", intent.Message))
		return steps.Ineffective("the machine refused it: %s", intent.Message)
	case intent.Action == string(core.ActConfirm):
		r.Phase = clusterstate.PhaseTried // The try reverts unless it is confirmed soon.
	case r.Failures > 0:
		r.Phase = clusterstate.PhaseAgain
		r.Since = d.In.Timestamp()
	default:
		setRollout(d.Next, r.Machine, nil)
	}
	return steps.Ineffective("%s", intent.Message)
}

// resolveRolledReboot waits for a new boot ID.
func resolveRolledReboot(d *steps.Decision, r *clusterstate.RolloutState, intent clusterstate.Intent) steps.Outcome {
	if intent.Outcome == clusterstate.OutcomeRefused {
		r.Phase = clusterstate.PhaseDrain
		if failure := steps.RefusedByMachine(intent).Failure; failure != diag.None {
			r.Failures++
			r.Phase = clusterstate.PhaseUncordon
			r.Since = d.In.Timestamp()
			r.Cause = failure.Bare()
			if r.Failures >= maxFailures {
				r.Stopped = diag.Newf("%s; the rollout is stopped until Git changes", failure)
			}
		}
		return steps.Ineffective("%s", intent.Message)
	}
	e := steps.ResolveReboot(d.In, intent)
	if e.Failure != diag.None {
		remedies := []remedy.Remedy{core.Reboot(intent.Machine), remedy.Edit("change the config in Git")}
		if _, answers := d.In.Observed(intent.Machine); !answers {
			console := remedy.Do("check its console, because the change may have made it unreachable")
			remedies = append([]remedy.Remedy{console}, stoppedRemedies...)
		}
		r.Stopped = diag.Newf("%s did not reboot for a config change within %s (%s%s); the request is not repeated",
			intent.Machine, d.In.Timing.Return, steps.DescribeBoot(d.In, intent), steps.ResponseNote(d.In, intent)).
			With(remedies...)
	}
	return e
}

// listedFact returns the elements of a fact that is a list.
func listedFact(a core.Action, key string) []string {
	if a.Facts[key] == "" {
		return nil
	}
	return strings.Split(a.Facts[key], ",")
}
