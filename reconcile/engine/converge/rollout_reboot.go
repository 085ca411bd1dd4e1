package converge

import (
	"cmp"
	"fmt"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/admit"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/waves"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// rebooting reports whether a rollout has reached the reboot of its machine.
func rebooting(r *clusterstate.RolloutState) bool {
	switch r.Phase {
	case clusterstate.PhaseDrain, clusterstate.PhaseReboot, clusterstate.PhaseUncordon, clusterstate.PhaseLater:
		return true
	}
	return false
}

// CordonForRollout owns the cordons of rolling reboots.
const CordonForRollout = "rollout"

const keyBoot = "Talos changes the encryption keys of STATE one boot late"

// beginReboot starts with the first machine that may reboot now, and its wave.
func (f *roller) beginReboot(staged []*schema.TalosMachine) (calls []core.Action, started bool) {
	for n, m := range staged {
		name := m.Metadata.Name
		seen, _ := f.In.Observed(name)
		stored := fmt.Sprintf("a config change is staged on %s (changing %s needs a reboot)", name, cmp.Or(seen.Config.Why, "it"))
		if seen.Config.Active == seen.Config.Wanted {
			stored = fmt.Sprintf("%s needs another reboot: %s", name, keyBoot)
		}
		if why := describeRebootWait(f.askInTurn(admit.Reboot, m, staged[0])); why != diag.None {
			f.verdicts[name] = core.Verdictf("RebootRequired", "%s; %s", stored, why)
			continue
		}
		if why := f.awaitGates(name); why != diag.None {
			f.verdicts[name] = core.Verdictf("RebootRequired", "%s; waiting: %s", stored, why)
			continue
		}
		if seen.Config.ChangesManager && !f.repairs(name) { // A signed reboot stages its config before the handover.
			if call, done := f.handOver(name); !done {
				return appendCall(nil, call), call != nil
			}
		}
		f.lockForReboot(name)
		wave := waves.Next(f.Decision, f.wave(true, func(m *schema.TalosMachine) bool { return f.ask(admit.Reboot, m).Admitted() }), staged[n:])
		calls = f.beginDrains(wave, len(wave) > 1)
		return calls, f.Next.FlightOf(name).Rollout != nil || len(wave) > 1
	}
	return nil, false
}

func (f *roller) lockForReboot(name string) {
	f.Next.Lock = &clusterstate.Lock{Holder: core.LockRollout, Reason: diag.New("the reboot of " + name + " for a config change"), Since: f.In.Timestamp()}
}

// beginDrains creates the flights of machines that reboot for their staged configs.
func (f *roller) beginDrains(wave []*schema.TalosMachine, together bool) (calls []core.Action) {
	var records []*clusterstate.RolloutState
	for _, m := range wave {
		seen, _ := f.In.Observed(m.Metadata.Name)
		r := &clusterstate.RolloutState{Machine: m.Metadata.Name, Digest: seen.Config.Wanted, Phase: clusterstate.PhaseDrain, Since: f.In.Timestamp(),
			BootID: seen.BootID, From: seen.Config.Active, WasReady: core.RunsReady(seen), Failing: problemKeys(seen), Epoch: f.Next.Writer.Epoch}
		if together {
			r.Evacuation = waves.NewDrain(f.Decision, CordonForRollout)
		}
		setRollout(f.Next, r.Machine, r)
		records = append(records, r)
	}
	for _, r := range records {
		calls = appendCall(calls, f.resume(r))
	}
	return calls
}

// awaitGates returns what the health gates wait for, or diag.None. It precedes taking the lock.
func (f *roller) awaitGates(name string) diag.Message {
	return steps.AwaitGates(f.Decision, name, CordonForRollout, steps.GateRequest{Signed: core.Reboot(name)}).Wait
}

// reboot continues the phases that boot a staged config, even outside a window. done ends the rollout on the machine.
func (f *roller) reboot(m *schema.TalosMachine, r *clusterstate.RolloutState) (action *core.Action, done bool) {
	phase := phaseOf(r)
	if phase == stoppedAtReboot {
		return f.watchStoppedReboot(m, r)
	}
	f.verdicts[r.Machine] = core.Verdictf("RollingOut", "%s has a config change that needs a reboot (%s since %s)", r.Machine, DescribePhase(r.Phase), r.Since.Format("15:04:05Z"))
	switch phase {
	case draining:
		if f.needsNoReboot(r.Machine) {
			steps.RecordInterruptedDrain(f.Decision, r.Machine, r.Evacuation)
			return f.startUncordon(m, r)
		}
		if f.backsOut(r) {
			return f.startUncordon(m, r)
		}
		seen, _ := f.In.Observed(r.Machine)
		return f.drain(m, r, seen), false
	case returning:
		return f.awaitReturn(m, r)
	case awaitingDrain:
		return f.awaitNextDrain(m, r)
	}
	return f.uncordon(m, r)
}

// needsNoReboot reports whether Git has changed, or somebody else has rebooted the machine.
func (f *roller) needsNoReboot(name string) bool {
	state := f.stateOf(name)
	return state != configUnknown && state != configStaged
}

// startUncordon leads to the end of the rollout on a machine.
func (f *roller) startUncordon(m *schema.TalosMachine, r *clusterstate.RolloutState) (action *core.Action, done bool) {
	r.Failures = 0
	f.phase(r, clusterstate.PhaseUncordon)
	return f.reboot(m, r)
}

// uncordon is done unless a failed drain is to be repeated.
func (f *roller) uncordon(m *schema.TalosMachine, r *clusterstate.RolloutState) (action *core.Action, done bool) {
	step := f.disrupt(m, r, steps.StageUncordon)
	if !step.Done() && f.timeInPhase(r) < f.In.Timing.Patience {
		return step.Act, false
	}
	if r.Failures == 0 || f.stateOf(r.Machine) != configStaged {
		return nil, true
	}
	f.phase(r, clusterstate.PhaseLater)
	releaseLock(f.Next)
	return nil, false
}

// watchStoppedReboot is done once Git has changed, or the machine is healthy with the config.
func (f *roller) watchStoppedReboot(m *schema.TalosMachine, r *clusterstate.RolloutState) (action *core.Action, done bool) {
	if act := f.disrupt(m, r, steps.StageUncordon).Act; act != nil && !f.Etcd.ReadOnly() {
		return act, false
	}
	f.reportStop(r)
	state := f.stateOf(r.Machine)
	if state == configUnknown {
		return nil, false
	}
	if f.In.Seen[r.Machine].Config.Wanted != r.Digest {
		return nil, true
	}
	if core.Unhealthy(f.In, f.Next, r.Machine) != "" {
		return nil, false
	}
	if state == configStaged {
		return nil, bootedConfig(r, f.In.Seen[r.Machine]) // The second boot for new keys is a reboot of its own.
	}
	return nil, state == ConfigSame
}

// bootedConfig reports whether the reboot that a rollout wanted has happened, whoever caused it.
func bootedConfig(r *clusterstate.RolloutState, seen core.Seen) bool {
	rebooted := seen.BootID != "" && seen.BootID != r.BootID
	return rebooted && seen.Config.Active == r.Digest
}

// awaitNextDrain repeats a failed drain or a refused reboot, once the machine is admitted again.
func (f *roller) awaitNextDrain(m *schema.TalosMachine, r *clusterstate.RolloutState) (action *core.Action, done bool) {
	name := r.Machine
	if f.reportFailedDrain(r) {
		return nil, false
	}
	if f.givesUpStaged(r) {
		return nil, true
	}
	if !core.DrainFailed(r) && f.timeInPhase(r) < f.In.Timing.ComeBack && !f.needsNoReboot(name) {
		f.verdicts[name] = core.Verdictf("RebootRequired", "%s was not rebooted: %s; the next attempt is at %s",
			name, cmp.Or(r.Cause, diag.New("it could not be drained")), r.Since.Add(f.In.Timing.ComeBack).Format("15:04:05Z")).
			With(core.Reboot(name).When("to reboot it now"))
		return nil, false
	}
	why := describeRebootWait(f.ask(admit.Reboot, m))
	if why == diag.None && f.stateOf(name) == configStaged {
		why = f.awaitGates(name)
		if why == diag.None {
			return f.drainAgain(m, r)
		}
	}
	if why != diag.None {
		f.verdicts[name] = core.Verdictf("RebootRequired", "%s has a config change that needs a reboot; %s", name, why)
	}
	if f.needsNoReboot(name) || f.In.Cluster.Object.Spec.Rollout.RebootPolicy() == schema.RebootsManual {
		delete(f.verdicts, name)
		return nil, true
	}
	return nil, false
}

func (f *roller) drainAgain(m *schema.TalosMachine, r *clusterstate.RolloutState) (action *core.Action, done bool) {
	r.Evacuation = nil
	r.Cause = diag.None
	r.DrainFailed = false
	f.lockForReboot(r.Machine)
	f.phase(r, clusterstate.PhaseDrain)
	return f.reboot(m, r)
}

func (f *roller) phase(r *clusterstate.RolloutState, phase clusterstate.RolloutPhase) {
	r.Phase = phase
	r.Since = f.In.Timestamp()
}

// disrupt continues the reboot of m from a stage.
func (f *roller) disrupt(m *schema.TalosMachine, r *clusterstate.RolloutState, from steps.Stage) steps.Step {
	name := m.Metadata.Name
	seen, _ := f.In.Observed(name)
	_, compared := f.states[name]
	x := steps.Disruption{Machine: name, Owner: CordonForRollout, Record: &r.Evacuation, Boot: r.BootID, Drain: steps.Drain, Queued: f.Queued(activity.Rollout)}
	x.Admit = admit.WhileDrained(f.Decision, f.request(admit.DrainedForConfig, name))
	x.Check = func() (refuse, wait diag.Message) {
		if refuse, wait = f.CheckReboot(m, false); !compared {
			refuse = cmp.Or(refuse, wait, diag.New(name+" is unreachable"))
		}
		return refuse, cmp.Or(wait, admit.Check(f.Decision, admit.Request{Step: admit.OwnReboot, Machine: name}).Message)
	}
	if !r.WasReady {
		x.Drain = steps.DrainIfPossible(m, seen)
	}
	step := steps.Disrupt(f.Decision, x, from)
	if step.Act != nil && f.Next.Lock != nil {
		step.Act.Lock = core.LockRollout
	}
	return step
}

// drain drains the machine and then reboots it.
func (f *roller) drain(m *schema.TalosMachine, r *clusterstate.RolloutState, seen core.Seen) *core.Action {
	name := m.Metadata.Name
	step := f.disrupt(m, r, steps.StageCheck)
	steps.ReclaimCordon(f.Next, r.Evacuation)
	switch why, checking := cmp.Or(step.Stuck, step.Wait), step.Stage == steps.StageCheck; {
	case checking && step.Stuck == diag.None && r.Evacuation == nil, step.Stage == steps.StageGates:
		// Nothing was changed yet, and the cause may be an operation that needs the lock.
		f.verdicts[name] = core.Verdictf("RebootRequired", "waiting to reboot %s for a config change: %s", name, why)
		endRollout(f.Next, r)
		f.yielded = true
		return nil
	case checking && f.await(r, f.In.Cluster.Object.Spec.Rollout.Drain.Limit()).Running():
		f.verdicts[name] = core.Verdictf("RollingOut", "waiting to reboot %s for a config change: %s", name, why)
		return nil
	case checking, step.Stuck != diag.None:
		return f.giveUp(m, r, why)
	case step.Stage != steps.StageCall:
		if step.Act != nil {
			why = diag.Newf("%s%s", step.Act.Why, steps.AgentNodeNote(f.Next, *step.Act))
		}
		f.verdicts[name] = core.Verdict{Reason: "RollingOut", Message: why}
		return step.Act
	}
	action := steps.RebootAction(name, seen, fmt.Sprintf("a staged config change needs a reboot (%s)", cmp.Or(seen.Config.Why, "it cannot be applied live")))
	if seen.Config.Active == r.Digest {
		action = steps.RebootAction(name, seen, keyBoot)
	}
	action.Owner = clusterstate.OwnerRollout
	action.Lock = core.LockRollout
	action.Digest = r.Digest
	return action
}

// giveUp uncordons a machine that could not be drained, and counts the attempt.
func (f *roller) giveUp(m *schema.TalosMachine, r *clusterstate.RolloutState, why diag.Message) *core.Action {
	name := m.Metadata.Name
	steps.RecordFailedDrain(f.Decision, name, r.Evacuation, why)
	r.Failures++
	r.Cause = why.Bare()
	r.DrainFailed = true
	f.phase(r, clusterstate.PhaseUncordon)
	f.verdicts[name] = core.Verdict{Reason: "RollingOut", Message: why}
	return f.disrupt(m, r, steps.StageUncordon).Act
}
