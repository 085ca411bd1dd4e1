package converge

import (
	"cmp"
	"fmt"

	"ichor.maesh.dev/reconcile/internal/activity"
	"ichor.maesh.dev/reconcile/internal/admit"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/handover"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/reconcile/internal/upgrade"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

var phaseDescriptions = map[string]string{
	core.PhaseTry:      "applying in try mode",
	core.PhaseConfirm:  "confirming",
	core.PhaseSettle:   "settling",
	core.PhaseStage:    "staging",
	core.PhaseAgain:    "waiting to retry",
	core.PhaseDrain:    "draining",
	core.PhaseReboot:   "rebooting",
	core.PhaseUncordon: "uncordoning",
	core.PhaseLater:    "waiting to retry the drain",
}

// DescribePhase returns a rollout phase as shown to users.
func DescribePhase(phase string) string { return cmp.Or(phaseDescriptions[phase], phase) }

// maxFailures is the number of ineffective attempts on a machine that stops a rollout.
const maxFailures = 3

// roller is the rollout's part of one decision.
type roller struct {
	*steps.Decision
	// states has the machines whose config could be compared with Git.
	states   map[string]configState
	verdicts map[string]core.Verdict
	// yielded is set once a machine has given up the lock for other work, which then goes first.
	yielded bool
}

func newRoller(d *steps.Decision) *roller {
	return &roller{Decision: d, states: map[string]configState{}, verdicts: map[string]core.Verdict{}}
}

// rollout applies config changes to one machine or one wave at a time: first in try mode, then
// permanently once the machine is healthy. A change that needs a reboot is staged.
func rollout(d *steps.Decision) steps.Result {
	f := newRoller(d)
	r := f.advance()
	d.Report(f.verdicts)
	return r
}

// survey returns the machines that need a config, and those that need a reboot for a staged one.
func (f *roller) survey() (changed, staged []*schema.TalosMachine) {
	for _, m := range f.In.Cluster.Machines {
		name := m.Metadata.Name
		seen, ok := f.In.Observed(name)
		if !f.Eligible(name) || !ok || seen.Mode != talos.ModeConfigured || seen.Config.Problem != "" || seen.Config.Active == "" {
			continue
		}
		f.states[name] = CompareConfigs(f.Next, name, seen.Config)
		if seen.Config.Unsafe != "" {
			f.verdicts[name] = UnsafeChange(name, seen)
			continue
		}
		if state := f.states[name]; state != ConfigSame && state != configForeign && heldByAlarm(f.Decision, name) {
			f.verdicts[name] = waitsForAlarm(f.Decision, name)
			continue
		}
		if state := f.states[name]; state == configChange || state == configStaged || state == configUnstored && upgrade.StagedForInstall(f.Decision, name) {
			if why := upgrade.HoldsConfig(f.Decision, name); why != "" {
				f.verdicts[name] = core.Verdictf("ChangePending", "the config of %s differs from Git; %s", name, why)
				continue
			}
		}
		switch f.states[name] {
		case configForeign:
			f.verdicts[name] = core.Verdictf("ForeignConfig", "%s has a staged or tried config that Ichor did not send (active %s, next boot %s); "+
				"apply or revert it, or boot the stored config with 'ichor node reboot %[1]s' so that Ichor can replace it",
				name, core.Short(seen.Config.Active), core.Short(seen.Config.Persistent))
		case configStaged:
			staged = append(staged, m)
		case configChange, configUnstored:
			if v := heldForKubeProxy(f.Decision, name); !v.None() && f.states[name] == configChange {
				f.verdicts[name] = v
				continue
			}
			f.verdicts[name] = Queued(f.Next, name, seen)
			changed = append(changed, m)
		}
	}
	return changed, staged
}

// advance continues with the machines in flight, and then starts the next ones.
func (f *roller) advance() steps.Result {
	changed, staged := f.survey()
	calls := f.resumeWave()
	forgetRevertedCanaries(f.Decision)
	sortRollout(f.Decision, changed)
	sortRollout(f.Decision, staged)
	if core.AnyRollout(f.Next) == nil {
		TrackProofs(f.Decision) // The next wave counts the one that has just finished.
	}
	if len(calls) == 0 {
		if unstage := f.unstageSurplus(); unstage != nil {
			return steps.Result{Action: unstage}
		}
	}
	if core.AnyRollout(f.Next) == nil && !core.WaveWaits(f.Next) && !f.yielded {
		calls = f.start(changed, staged)
	}
	calls = append(calls, f.refill(changed, staged, calls)...)
	calls = append(calls, f.startRollbacks(changed, staged, calls)...)
	return steps.Together(f.Decision, core.LockRollout, core.Rollouts(f.Next), calls)
}

// start begins with the next machine or wave. A staged config is rebooted before another is staged.
func (f *roller) start(changed, staged []*schema.TalosMachine) []core.Action {
	if calls, started := f.beginReboot(staged); started {
		return calls
	}
	return f.begin(f.withoutEarlyStaging(changed, staged))
}

// resume continues with one machine, and ends the rollout there once it is done.
func (f *roller) resume(r *statefile.RolloutState) *core.Action {
	if yieldsToAlarm(f.Decision, r) || r.Stopped != "" && f.In.Seen[r.Machine].Reverted {
		endRollout(f.Next, r)
		return nil
	}
	step := f.apply
	if rebooting(r) {
		step = f.reboot
	}
	if m := f.In.Cluster.Machine(r.Machine); m != nil && f.Excluded(m).None() {
		if action, done := step(m, r); !done {
			return action
		}
		f.rollBackBesideMates(r)
		f.keepAsCanary(r)
	}
	endRollout(f.Next, r) // An excluded machine reverts a tried config by itself.
	return nil
}

// apply continues the config change of a machine. done ends the rollout there.
func (f *roller) apply(m *schema.TalosMachine, r *statefile.RolloutState) (action *core.Action, done bool) {
	name := m.Metadata.Name
	seen, ok := f.In.Observed(name)
	state, compared := f.states[name]
	late := f.In.Elapsed(core.RolloutMoment(r), r.Since) > f.In.Timing.ComeBack
	if compared && seen.Config.Wanted != r.Digest {
		if tries(r, seen.Config) && !late {
			if seen.Config.Wanted == r.From && !seen.Config.NeedsReboot && f.Queued(activity.Rollout) == "" {
				action := configAction(f.In, core.ActConfirm, name, seen)
				action.Why = fmt.Sprintf("rolling %s back to its previous config", name)
				return action, false
			}
			// A second try would revert to the first, not to the original config.
			f.verdicts[name] = core.Verdictf("RollingOut", "Git changed while %s was trying the previous change; waiting for it to roll back", name)
			return nil, false
		}
		return nil, true
	}
	if r.Stopped == "" && r.Phase == core.PhaseAgain && compared && state == configForeign {
		return nil, true
	}
	f.verdicts[name] = core.Verdictf("RollingOut", "rolling out a config change to %s (%s since %s)", name, DescribePhase(r.Phase), r.Since.Format("15:04:05Z"))
	back := ok && seen.Mode == talos.ModeConfigured && recovered(f.In, f.Next, r, seen)
	arrived := compared && (state == ConfigSame || state == configStaged)
	switch {
	case r.Stopped != "" && back && arrived:
		return nil, true
	case r.Stopped != "":
		f.verdicts[name] = core.Verdict{Reason: "RolloutStopped", Message: r.Stopped}
		return nil, false
	case r.Phase == core.PhaseAgain && compared && !arrived:
		return f.retry(m, r), false
	case r.Phase == core.PhaseTried && compared && state == configUnstored && !late:
		return f.verifyTry(m, r, seen), false
	case (r.Phase == core.PhaseTried || r.Phase == core.PhaseTry) && compared && state == configChange:
		f.revertedTry(r, seen)
		return nil, false
	case r.Phase == core.PhaseSettle && back, r.Phase == core.PhaseStage && compared && state == configStaged, compared && state == ConfigSame && back:
		return nil, true
	case late && !f.In.Stabilizing(name):
		f.stop(r, fmt.Sprintf("%s is not healthy %s after its config changed (%s); %s", name, f.In.Timing.ComeBack,
			cmp.Or(core.Unhealthy(f.In, f.Next, name), DescribePhase(r.Phase)), stoppedRemedy))
	case r.Phase == core.PhaseTried && !ok && r.Cause != noNewConnection:
		r.Cause = noResponse
	}
	return nil, false
}

const noResponse = "the Talos API did not respond"

// Interrupt stops a rollout that waits for the machine. It continues if the machine recovers.
func Interrupt(next *statefile.State, name, why string) {
	if r := core.FlightOf(next, name).Rollout; r != nil && r.Stopped == "" {
		r.Stopped = why + "; " + stoppedRemedy
		releaseLock(next)
	}
}

// stoppedRemedy is the advice for a rollout stopped at an unavailable machine.
const stoppedRemedy = "the rollout is stopped until you repair the machine, correct the commit, or pause the machine"

// retry repeats an ineffective call after a delay, if the guards still hold.
func (f *roller) retry(m *schema.TalosMachine, r *statefile.RolloutState) *core.Action {
	name := m.Metadata.Name
	if f.In.Elapsed(core.RolloutMoment(r), r.Since) < 12*f.In.Timing.Retry {
		return nil
	}
	if why := f.ask(admit.Config, m).Message; why != "" {
		f.verdicts[name] = core.Verdictf("ChangePending", "the config of %s differs from Git; waiting: %s", name, why)
		return nil
	}
	if !hasSignedReboot(f.Next, name) && len(f.withoutEarlyStaging([]*schema.TalosMachine{m}, nil)) == 0 {
		endRollout(f.Next, r)
		return nil
	}
	return f.change(name)
}

// again records an ineffective call and schedules a retry, up to maxFailures attempts.
func again(in *core.Input, next *statefile.State, r *statefile.RolloutState, why string) {
	r.Failures++
	if r.Failures >= maxFailures {
		r.Stopped = fmt.Sprintf("the change failed on %s %d times (last error: %s); the rollout is stopped until Git changes", r.Machine,
			r.Failures, why)
	}
	r.Phase, r.Since = core.PhaseAgain, in.Timestamp()
	releaseLock(next)
}

// revertedTry handles a try that reverted unconfirmed. It retries if the agent missed the
// confirmation or the machine rebooted. Otherwise the change made the machine unreachable or
// unhealthy, and the rollout stops.
func (f *roller) revertedTry(r *statefile.RolloutState, seen core.Seen) {
	switch {
	case r.Epoch != f.Next.Writer.Epoch, r.Phase == core.PhaseTried && r.Cause == "" && seen.BootID == r.BootID:
		again(f.In, f.Next, r, "the agent did not confirm it in time")
	case r.BootID != "" && seen.BootID != "" && seen.BootID != r.BootID:
		again(f.In, f.Next, r, "the machine rebooted while it was trying the change")
	default:
		f.stop(r, rolledBack(r.Machine, cmp.Or(r.Cause, noResponse)))
		return
	}
	if r.Stopped != "" {
		f.verdicts[r.Machine] = core.Verdict{Reason: "RolloutStopped", Message: r.Stopped}
	}
}

func (f *roller) stop(r *statefile.RolloutState, why string) {
	r.Stopped = why
	releaseLock(f.Next)
	f.verdicts[r.Machine] = core.Verdict{Reason: "RolloutStopped", Message: why}
}

// begin starts the rollout on the next machine or wave.
func (f *roller) begin(changed []*schema.TalosMachine) []core.Action {
	for n, m := range changed {
		name := m.Metadata.Name
		seen, _ := f.In.Observed(name)
		if why := cmp.Or(f.ask(admit.Config, m).Message, outOfTurn(f.In, f.Next, f.Wanted, changed[0], m)); why != "" {
			f.verdicts[name] = core.Verdictf("ChangePending", "the config of %s differs from Git; waiting: %s", name, why)
			continue
		}
		if why := core.Unhealthy(f.In, f.Next, name); why != "" && abandonedTry(f.Next.Machines[name], f.states[name], seen) {
			f.verdicts[name] = core.Verdictf("RollingOut", "%s is trying a new config: %s", name, why)
			return nil
		}
		return f.beginWave(changed[n:])
	}
	return nil
}

// change returns the call that changes a machine, after taking the virtual IP off it if necessary.
func (f *roller) change(name string) *core.Action {
	seen, _ := f.In.Observed(name)
	kind := kindOf(f.states[name], seen)
	if kind != core.ActConfirm && seen.Config.ChangesManager && !f.repairs(name) && !hasSignedReboot(f.Next, name) {
		if call, done := f.handOver(name); !done {
			return call
		}
	}
	if kind == core.ActTry && seen.Config.RestartsAPIServer {
		if move := steps.MoveVIP(f.In, f.Next, f.Wanted, name); move.Act != nil {
			f.verdicts[name] = core.Verdict{Reason: "RollingOut", Message: move.Act.Why}
			return move.Act
		} else if !move.Done() {
			f.verdicts[name] = core.Verdict{Reason: "RollingOut", Message: move.Wait}
			return nil
		}
	}
	action := configAction(f.In, kind, name, seen)
	if action.Repair = f.repairs(name); !action.Repair && kind != core.ActConfirm {
		action.Change = steps.CountedChange(f.Decision, f.In.Cluster.Machine(name), kind == core.ActStage)
	}
	return action
}

// handOver is done once the machine's controller manager may change.
func (f *roller) handOver(name string) (call *core.Action, done bool) {
	p := handover.Await(f.Decision, name, func(other string) bool { return f.In.Seen[other].Config.ChangesManager })
	switch {
	case p.Stuck != "":
		f.verdicts[name] = core.Verdict{Reason: handover.ReasonUnproved, Message: p.Stuck}
	case p.Act != nil:
		f.verdicts[name] = core.Verdict{Reason: "RollingOut", Message: p.Act.Why}
	case p.Wait != "":
		f.verdicts[name] = core.Verdict{Reason: "RollingOut", Message: p.Wait}
	}
	return p.Act, p.Done()
}

// abandonedTry reports a try that outlived its rollout, as when the machine was paused briefly.
func abandonedTry(memory *statefile.MachineState, state configState, seen core.Seen) bool {
	return state == configUnstored && seen.Config.Active != memory.ConfigDigest
}

// kindOf returns the next call for a machine's change.
func kindOf(state configState, seen core.Seen) core.ActionKind {
	switch {
	case state == configUnstored:
		return core.ActConfirm
	case seen.Config.NeedsReboot:
		return core.ActStage
	}
	return core.ActTry
}

func configAction(in *core.Input, kind core.ActionKind, name string, seen core.Seen) *core.Action {
	why := map[core.ActionKind]string{
		core.ActTry:     "the config of %s differs from Git: applying it in try mode",
		core.ActConfirm: "confirming the config that %s runs",
		core.ActStage:   "the config of %s differs from Git and needs a reboot: staging it for the next boot",
	}[kind]
	action := &core.Action{
		Kind: kind, Machine: name, UUID: seen.UUID, Boot: seen.BootID, Digest: seen.Config.Wanted, Lock: core.LockRollout, Attempt: 1,
		Facts: map[string]string{"active": seen.Config.Active, "persistent": seen.Config.Persistent, "ready": core.YesNo(core.RunsReady(seen))},
		Why:   fmt.Sprintf(why, name),
	}
	if failing := problemKeys(seen); failing != "" {
		action.Facts["failing"] = failing
	}
	if passed := core.PassedChecks(in, name); passed != "" && kind == core.ActTry {
		action.Facts["passed"] = passed
	}
	return action
}

func setRollout(s *statefile.State, name string, r *statefile.RolloutState) {
	core.EditFlight(s, name, func(f *statefile.Flight) { f.Rollout = r })
}

// endRollout ends the rollout on a machine. It leaves any remaining cordon to uncordonLeftovers.
func endRollout(next *statefile.State, r *statefile.RolloutState) {
	steps.ReleaseCordon(next, r.Machine, r.Evacuation)
	setRollout(next, r.Machine, nil)
	releaseLock(next)
}

// needsLock reports whether the rollout advances on any machine.
func needsLock(s *statefile.State) bool {
	return core.FindRollout(s, core.Advances) != nil || core.WaveWaits(s)
}

// releaseLock releases the cluster lock once no flight needs it.
func releaseLock(s *statefile.State) {
	if !needsLock(s) {
		core.ReleaseLock(s, core.LockRollout)
	}
}

// Queued is the status of a machine that the rollout has not reached.
func Queued(s *statefile.State, name string, seen core.Seen) core.Verdict {
	message := fmt.Sprintf("the config of %s differs from Git", name)
	if seen.Config.NeedsReboot {
		message += " (takes effect at a reboot)"
	}
	if r := core.FindRollout(s, func(r *statefile.RolloutState) bool { return r.Stopped != "" }); r != nil {
		return core.Verdictf("ChangePending", "%s; the rollout is stopped at %s", message, r.Machine)
	}
	return core.Verdict{Reason: "ChangePending", Message: message + "; the change is queued"}
}

func UnsafeChange(name string, seen core.Seen) core.Verdict {
	return core.Verdictf("ChangeRefused", "the config in Git is unsafe for %s: %s; revert or correct the commit", name, seen.Config.Unsafe)
}
