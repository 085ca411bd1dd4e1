package converge

import (
	"cmp"
	"fmt"
	"slices"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// The phases of a rolled reboot, which a change that waits for one goes through machine by machine.
const (
	PhaseDrain    = "drain"        // the machine is emptied of its pods
	PhaseReboot   = "reboot"       // it was asked to reboot, once, and is waited for
	phaseUncordon = "lift"         // it takes pods again, and then the next machine comes
	PhaseLater    = "reboot-later" // it could not be emptied; it is tried again after a pause
)

// rebooting says whether a rollout is at the reboot of its machine.
func rebooting(r *statefile.RolloutState) bool {
	switch r.Phase {
	case PhaseDrain, PhaseReboot, phaseUncordon, PhaseLater:
		return true
	}
	return false
}

// CordonForRollout stands in the annotation of a cordon that is made for a rolled reboot.
const CordonForRollout = "rollout"

// roller is what the rollout of a change decides from, and what it says of machines.
type roller struct {
	in     *core.Input
	next   *statefile.State
	etcd   core.EtcdView
	wanted []string
	says   map[string]core.Verdict
	// mayReboot says what speaks against the reboot of a machine, and what passes; returned what a machine still lacks that was rebooted.
	mayReboot func(*schema.TalosMachine) (refuse, wait string)
	returned  func(name, left string) string
}

// beginReboot takes the next machine on which a change waits for a reboot, where the cluster's policy lets it be rebooted now.
func (f *roller) beginReboot(staged []*schema.TalosMachine) *core.Action {
	for _, m := range staged {
		name := m.Metadata.Name
		seen, _ := f.in.Observed(name)
		stored := fmt.Sprintf("a change is stored on %s and takes effect at its next boot (%s can't change while it runs)", name, cmp.Or(seen.Config.Why, "it"))
		if why := f.mayNotRebootYet(m); why != "" {
			f.says[name] = core.Verdict{Reason: "RebootRequired", Message: stored + "; " + why}
			continue
		}
		if why := outOfTurn(f.in, f.next, f.wanted, staged[0], m); why != "" {
			f.says[name] = core.Verdict{Reason: "RebootRequired", Message: stored + "; it waits: " + why}
			continue
		}
		f.next.Rollout = &statefile.RolloutState{Machine: name, Digest: seen.Config.Wanted, Phase: PhaseDrain, Since: f.in.Timestamp(), BootID: seen.BootID,
			From: seen.Config.Active, WasReady: core.RunsReady(seen), Failing: problemKeys(seen), Epoch: f.next.Writer.Epoch}
		f.next.Lock = &statefile.Lock{Holder: core.LockRollout, Reason: "the reboot of " + name + " for a changed config", Since: f.in.Timestamp()}
		action, _ := f.reboot(m, configStaged, true)
		return action
	}
	return nil
}

// mayNotRebootYet says why a machine whose stored change waits for a reboot is not rebooted now.
func (f *roller) mayNotRebootYet(m *schema.TalosMachine) string {
	name := m.Metadata.Name
	policy := f.in.Cluster.Object.Spec.Rollout
	// Older releases never rebooted a failing machine and did not record StagedDigest. Installing
	// this one must not reboot the machines that they left waiting.
	byHand := policy.RebootPolicy() == schema.RebootsManual || f.next.Machines[name].StagedDigest == ""
	if byHand && core.NeedsRepair(f.in, f.next, name) {
		return fmt.Sprintf("it is failing (%s); reboot it with 'ichor run-op node reboot %s --skip-drain'", core.Unhealthy(f.in, f.next, name), name)
	}
	switch policy.RebootPolicy() {
	case schema.RebootsManual:
		return fmt.Sprintf("reboot it with ichor run-op node reboot %s", name)
	case schema.RebootsWindow:
		if open, next := f.in.WindowOpen(f.next); !open && f.next.Rollback == nil {
			return fmt.Sprintf("it is rebooted once a window opens (%s), or by 'ichor run-op node reboot %s'", next, name)
		}
	}
	if why := mayNotRoll(f.in, f.next, f.etcd, f.wanted, m); why != "" {
		return "it waits: " + why
	}
	if why, wait := f.mayReboot(m); why != "" || wait != "" {
		return "it waits: " + cmp.Or(why, wait)
	}
	if !core.IsControlPlane(m) {
		if why := tooManyWorkersDown(f.in, f.next, name, true); why != "" {
			return "it waits: " + why
		}
	}
	return ""
}

// reboot goes on with the rolled reboot of a machine; done says that the next may come. A machine that was begun is finished, window or
// not.
func (f *roller) reboot(m *schema.TalosMachine, state configState, compared bool) (action *core.Action, done bool) {
	r, name := f.next.Rollout, m.Metadata.Name
	seen, ok := f.in.Observed(name)
	if (r.Stopped != "" || r.Phase == PhaseLater) && r.DrainSettings != "" && r.DrainSettings != drainSettings(f.in) {
		endRollout(f.next) // The new settings may let the drain succeed, so start again at once.
		return nil, true
	}
	if r.Stopped != "" {
		if act, lifted := f.lifted(name); !lifted && act != nil {
			return act, false
		}
		f.says[name] = core.Verdict{Reason: "RolloutStopped", Message: r.Stopped}
		if !compared || seen.Config.Wanted == r.Digest && (state != ConfigSame || core.Unhealthy(f.in, f.next, name) != "") {
			return nil, false
		}
		endRollout(f.next)
		return nil, true
	}
	f.says[name] = core.Verdictf("RollingOut", "%s has a config change that needs a reboot (%s since %s)", name, DescribePhase(r.Phase), r.Since.Format("15:04:05Z"))
	switch r.Phase {
	case PhaseDrain:
		if compared && state != configStaged || f.in.Cluster.Object.Spec.Rollout.RebootPolicy() == schema.RebootsManual {
			f.phase(phaseUncordon) // Git changed, or somebody rebooted it
			r.Failures = 0
			return f.reboot(m, state, compared)
		}
		return f.drain(m, seen, ok && compared), false
	case PhaseReboot:
		return f.back(m, state, compared)
	case PhaseLater:
		if f.in.Elapsed(core.RolloutMoment(r), r.Since) < f.in.Timing.ComeBack && (!compared || state == configStaged) {
			f.says[name] = core.Verdictf("RebootRequired", "%s was not rebooted: %s; the next attempt is at %s, or when spec.rollout.drain changes; %s",
				name, cmp.Or(r.Cause, "it could not be drained"), r.Since.Add(f.in.Timing.ComeBack).Format("15:04:05Z"), steps.SkipDrainHint(schema.ActionReboot, name))
			return nil, false
		}
		if why := f.mayNotRebootYet(m); why != "" {
			f.says[name] = core.Verdictf("RebootRequired", "%s has a config change that needs a reboot; %s", name, why)
		} else if compared && state == configStaged {
			r.Evacuation, r.Cause, r.DrainSettings = nil, "", ""
			f.next.Lock = &statefile.Lock{Holder: core.LockRollout, Reason: "the reboot of " + name + " for a changed config", Since: f.in.Timestamp()}
			f.phase(PhaseDrain)
			return f.reboot(m, state, compared)
		}
		if compared && state != configStaged || f.in.Cluster.Object.Spec.Rollout.RebootPolicy() == schema.RebootsManual {
			delete(f.says, name)
			endRollout(f.next)
			return nil, true
		}
		return nil, false
	}
	if act, lifted := f.lifted(name); !lifted && f.in.Elapsed(core.RolloutMoment(r), r.Since) < f.in.Timing.Patience {
		return act, false
	}
	if r.Failures > 0 && compared && state == configStaged {
		f.phase(PhaseLater)
		core.ReleaseLock(f.next, core.LockRollout)
		return nil, false
	}
	endRollout(f.next)
	return nil, true
}

func (f *roller) phase(phase string) {
	f.next.Rollout.Phase, f.next.Rollout.Since = phase, f.in.Timestamp()
}

// drain empties the machine, and reboots it once nothing is left on it.
func (f *roller) drain(m *schema.TalosMachine, seen core.Seen, there bool) *core.Action {
	r, name := f.next.Rollout, m.Metadata.Name
	why, wait := f.mayReboot(m)
	if there && why == "" && wait != "" && r.Evacuation == nil {
		// What it waits for may be an operation that needs the lock, and nothing was done yet.
		f.says[name] = core.Verdictf("RebootRequired", "%s is to be rebooted for a changed config; it waits: %s", name, wait)
		endRollout(f.next)
		return nil
	}
	if !there || why != "" || wait != "" {
		if f.in.Elapsed(core.RolloutMoment(r), r.Since) >= f.in.Cluster.Object.Spec.Rollout.Drain.Limit() {
			return f.giveUp(name, cmp.Or(why, wait, name+" gives no answer"))
		}
		f.says[name] = core.Verdictf("RollingOut", "%s is to be rebooted for a changed config, and waits: %s", name, cmp.Or(why, wait, "it gives no answer"))
		return nil
	}
	if why := cannotDrain(f.in, m, seen); why != "" && !r.WasReady {
		if r.Evacuation == nil {
			r.Evacuation = &statefile.Evacuation{Owner: CordonForRollout, Since: f.in.Timestamp()}
		}
		r.Evacuation.Undrained = why
	}
	out := steps.Drain(f.in, name, CordonForRollout, &r.Evacuation)
	if e := r.Evacuation; e != nil && e.Cordoned { // a cordon that an earlier rollout left there is this one's now
		f.next.Cordons = slices.DeleteFunc(f.next.Cordons, func(left statefile.LeftCordon) bool { return left.NodeUID == e.NodeUID })
	}
	switch {
	case out.NeedKubernetes:
		f.in.RequestKubernetes()
		return nil
	case out.Stuck != "":
		return f.giveUp(name, out.Stuck)
	case out.Act != nil:
		f.says[name] = core.Verdict{Reason: "RollingOut", Message: out.Act.Why + steps.AgentNodeNote(f.next, *out.Act)}
		out.Act.Lock = core.LockRollout
		return out.Act
	case out.Wait != "":
		f.says[name] = core.Verdict{Reason: "RollingOut", Message: out.Wait}
		return nil
	}
	// The digest tells it from the reboot that mends a join.
	action := steps.RebootAction(name, seen, fmt.Sprintf("a changed config waits for its boot (%s)", cmp.Or(seen.Config.Why, "it can't change while it runs")))
	action.Lock, action.Digest = core.LockRollout, r.Digest
	return action
}

// giveUp takes back what was done to a machine that could not be emptied: it is tried again later, and not for ever.
func (f *roller) giveUp(name, why string) *core.Action {
	r := f.next.Rollout
	r.Failures++
	r.Cause, r.DrainSettings = why, drainSettings(f.in)
	if r.Failures >= maxFailures {
		stop(f.next, fmt.Sprintf("%s was not rebooted after %d attempts: %s; the rollout is stopped until its config or spec.rollout.drain changes; %s",
			name, r.Failures, why, steps.SkipDrainHint(schema.ActionReboot, name)), f.says)
		return nil
	}
	f.phase(phaseUncordon)
	f.says[name] = core.Verdict{Reason: "RollingOut", Message: why}
	act, _ := f.lifted(name)
	return act
}

func drainSettings(in *core.Input) string {
	drain := in.Cluster.Object.Spec.Rollout.Drain
	return fmt.Sprintf("timeout=%s force=%t", drain.Limit(), drain.Force)
}

// back waits for a machine that was rebooted.
func (f *roller) back(m *schema.TalosMachine, state configState, compared bool) (*core.Action, bool) {
	r, name := f.next.Rollout, m.Metadata.Name
	missing := f.returned(name, r.BootID)
	if missing == "" && (r.Evacuation == nil || r.Evacuation.Undrained == "") {
		if f.in.Kubernetes == nil {
			f.in.RequestKubernetes()
			return nil, false
		}
		missing = steps.AwaitNode(f.in, name)
	}
	seen, _ := f.in.Observed(name)
	booted := compared && seen.BootID != "" && seen.BootID != r.BootID
	switch {
	case missing == "", booted && noWorseAfterReboot(r, seen) && core.NeedsRepair(f.in, f.next, name):
		r.Failures = 0
		f.phase(phaseUncordon)
		return f.reboot(m, state, compared)
	case booted && seen.Config.Wanted != r.Digest && core.NeedsRepair(f.in, f.next, name):
		endRollout(f.next) // It needs the corrected config.
		return nil, true
	case booted && core.FailingFor(f.in, f.next, name, f.in.Timing.ComeBack) && startRollback(f.next, core.Unhealthy(f.in, f.next, name)):
	case f.in.Elapsed(core.RolloutMoment(r), r.Since) >= f.in.Timing.Return:
		stop(f.next, fmt.Sprintf("%s did not come back within %s of its reboot for a changed config: %s; it is not rebooted again: %s", name, f.in.Timing.Return, missing, stoppedRemedy), f.says)
		return nil, false
	}
	f.says[name] = core.Verdict{Reason: "RollingOut", Message: missing}
	return nil, false
}

// lifted lets the machine take pods again; true when there is nothing to lift any more.
func (f *roller) lifted(name string) (*core.Action, bool) {
	out := steps.Uncordon(f.in, name, f.next.Rollout.Evacuation)
	if out.NeedKubernetes {
		f.in.RequestKubernetes()
	}
	if out.Act != nil {
		out.Act.Lock = core.LockRollout
		if f.next.Lock == nil {
			out.Act.Lock = ""
		}
	}
	return out.Act, out.Done()
}

// ResolveRolledReboot looks for the other boot that a rolled reboot must show. It is never asked for twice.
func ResolveRolledReboot(in *core.Input, next *statefile.State, intent statefile.Intent) (steps.Resolution, string) {
	r := next.Rollout
	if intent.Outcome == statefile.OutcomeRefused {
		r.Phase = PhaseDrain
		if failure := steps.RefusedByMachine(intent).Failure; failure != "" {
			r.Failures++
			r.Phase, r.Since, r.Cause = phaseUncordon, in.Timestamp(), failure
			if r.Failures >= maxFailures {
				r.Stopped = failure + "; the rollout goes no further until Git changes"
			}
		}
		return steps.ResolveNoEffect, intent.Message
	}
	e := steps.ResolveReboot(in, intent)
	if e.Failure != "" {
		way := "it is not asked twice; reboot it (ichor run-op node reboot " + intent.Machine + "), or change Git"
		if _, answers := in.Observed(intent.Machine); !answers {
			way = "it is not asked twice; look at its console, for the change may have cut it off; " + stoppedRemedy
		}
		r.Stopped = fmt.Sprintf("%s did not reboot for a changed config within %s (%s%s): %s", intent.Machine, in.Timing.Return, steps.DescribeBoot(in, intent), steps.ResponseNote(intent), way)
	}
	return e.Result, e.Message
}
