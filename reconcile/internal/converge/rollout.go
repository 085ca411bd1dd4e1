package converge

import (
	"cmp"
	"fmt"

	"ichor.maesh.dev/reconcile/internal/core"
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

// configState is how a machine's configs relate to the desired one.
type configState int

const (
	ConfigSame     configState = iota
	configChange               // running something else
	configUnstored             // the desired config is active but not persisted
	configStaged               // the desired config awaits a reboot
	configForeign              // a config that Ichor did not send is staged or tried
)

// CompareConfigs classifies a machine's configs. One that is both active and persistent is ordinary
// drift, whoever applied it. A staged or tried config is foreign unless Ichor recognizes its
// digest. Nothing is foreign while Ichor's own config is staged: the active one may be what an
// expired try left behind, and the next boot replaces it.
func CompareConfigs(s *statefile.State, name string, view core.ConfigView) configState {
	memory := s.Machines[name]
	ours := map[string]bool{view.Wanted: true, memory.ConfigDigest: true, memory.PersistentDigest: true}
	stored := view.Persistent
	if stored == "" {
		// After a boot, Talos reports no persistent config until one is applied.
		stored = view.Active
	}
	if r := s.Rollout; r != nil && r.Machine == name {
		ours[r.Digest], ours[r.From] = true, true
		if tries(r, view) {
			stored = r.From
		}
	}
	switch {
	case view.Active != stored && stored != memory.StagedDigest && (!ours[view.Active] || !ours[stored]):
		return configForeign
	case view.Active == view.Wanted && view.Active == stored:
		return ConfigSame
	case view.Active == view.Wanted:
		return configUnstored
	case stored == view.Wanted && view.NeedsReboot:
		return configStaged
	}
	return configChange
}

// FollowStaged records that a machine has stored, or booted with, a config that Ichor staged.
func FollowStaged(memory *statefile.MachineState, view core.ConfigView) {
	if view.Active == "" || !memory.Managed {
		return
	}
	if memory.StagedDigest == cmp.Or(view.Persistent, view.Active) {
		memory.PersistentDigest = memory.StagedDigest
	}
	if view.Active == memory.PersistentDigest {
		memory.ConfigDigest = view.Active
	}
	if view.Active == memory.StagedDigest {
		memory.StagedDigest = ""
	}
}

// tries reports whether the rollout's config is active but not yet persisted.
func tries(r *statefile.RolloutState, view core.ConfigView) bool {
	switch r.Phase {
	case core.PhaseTry, core.PhaseTried, core.PhaseConfirm:
		return view.Active == r.Digest && view.Persistent != r.Digest
	}
	return false
}

// rollout applies config changes one machine at a time: first in try mode, then permanently once
// the machine is healthy. A change that needs a reboot is staged.
func rollout(d *steps.Decision) (*core.Action, map[string]core.Verdict) {
	in, next, etcd, wanted := d.In, d.Next, d.Etcd, d.Wanted
	says := map[string]core.Verdict{}
	reboots := roller{Decision: d, verdicts: says}
	states := map[string]configState{}
	var changed, staged []*schema.TalosMachine
	for _, m := range in.Cluster.Machines {
		name := m.Metadata.Name
		seen, ok := in.Observed(name)
		if !d.Eligible(name) || !ok || seen.Mode != talos.ModeConfigured || seen.Config.Problem != "" || seen.Config.Active == "" {
			continue
		}
		states[name] = CompareConfigs(next, name, seen.Config)
		if seen.Config.Unsafe != "" {
			says[name] = UnsafeChange(name, seen)
			continue
		}
		if state := states[name]; state != ConfigSame && state != configForeign && heldByAlarm(d, name) {
			says[name] = waitsForAlarm(d, name)
			continue
		}
		switch states[name] {
		case configForeign:
			says[name] = core.Verdictf("ForeignConfig", "%s has a staged or tried config that Ichor did not send (active %s, next boot %s); "+
				"apply or revert it, or boot the stored config with 'ichor node reboot %[1]s' so that Ichor can replace it",
				name, core.Short(seen.Config.Active), core.Short(seen.Config.Persistent))
		case configStaged:
			staged = append(staged, m)
		case configChange, configUnstored:
			if v := heldForKubeProxy(d, name); !v.None() && states[name] == configChange {
				says[name] = v
				continue
			}
			if seen.Config.NeedsReboot && !etcd.ReadOnly() && upgrade.PrecedesReboot(d, name) {
				says[name] = core.Verdictf("ChangePending", "%s has a config change that needs a reboot; it is staged after its upgrade", name)
				continue
			}
			says[name] = Queued(next, name, seen)
			changed = append(changed, m)
		}
	}
	yieldToAlarm(d)
	if r := next.Rollout; r != nil {
		m := in.Cluster.Machine(r.Machine)
		_, compared := states[r.Machine]
		if m == nil || !d.Excluded(m).None() {
			// Stop waiting for this machine. It reverts a tried config by itself.
			endRollout(next)
		} else if rebooting(r) {
			if action, done := reboots.reboot(m, states[r.Machine], compared); !done {
				return action, says
			}
		} else if action, done := rolling(in, next, etcd, wanted, m, states, says); !done {
			return action, says
		}
	}
	sortRollout(in, next, changed)
	sortRollout(in, next, staged)
	reboot := reboots.beginReboot(staged)
	if next.Rollout != nil {
		return reboot, says
	}
	if len(staged) > 0 && in.Cluster.Object.Spec.Rollout.RebootPolicy() == schema.RebootsAutomatic {
		changed = withoutStaging(in, next, staged[0], changed, states, says)
	}
	return begin(in, next, etcd, wanted, changed, states, says), says
}

// withoutStaging drops the machines that would stage a change while first awaits its reboot, so
// that the change is tested on one machine before it reaches others.
func withoutStaging(in *core.Input, next *statefile.State, first *schema.TalosMachine, changed []*schema.TalosMachine, states map[string]configState, says map[string]core.Verdict) []*schema.TalosMachine {
	var left []*schema.TalosMachine
	for _, m := range changed {
		seen, _ := in.Observed(m.Metadata.Name)
		if kindOf(states[m.Metadata.Name], seen) != core.ActStage || core.NeedsRepair(in, next, m.Metadata.Name) || next.Rollback != nil {
			left = append(left, m)
			continue
		}
		says[m.Metadata.Name] = core.Verdictf("ChangePending", "the config of %s differs from Git; waiting until %s has rebooted with the change",
			m.Metadata.Name, first.Metadata.Name)
	}
	return left
}

// rolling advances the rollout on its current machine and reports whether the next may start.
func rolling(in *core.Input, next *statefile.State, etcd core.EtcdView, wanted []string, m *schema.TalosMachine, states map[string]configState,
	says map[string]core.Verdict) (*core.Action, bool) {
	r, name := next.Rollout, m.Metadata.Name
	seen, ok := in.Observed(name)
	state, compared := states[name]
	late := in.Elapsed(core.RolloutMoment(r), r.Since) > in.Timing.ComeBack
	if compared && seen.Config.Wanted != r.Digest {
		if tries(r, seen.Config) && !late {
			if seen.Config.Wanted == r.From && !seen.Config.NeedsReboot && (next.Lock == nil || next.Lock.Holder == core.LockRollout) {
				action := configAction(in, next, core.ActConfirm, name, seen)
				action.Why = fmt.Sprintf("rolling %s back to its previous config", name)
				return action, false
			}
			// A second try would revert to the first, not to the original config.
			says[name] = core.Verdictf("RollingOut", "Git changed while %s was trying the previous change; waiting for it to roll back", name)
			return nil, false
		}
		endRollout(next)
		return nil, true
	}
	if r.Stopped == "" && r.Phase == core.PhaseAgain && compared && state == configForeign {
		endRollout(next)
		return nil, true
	}
	says[name] = core.Verdictf("RollingOut", "rolling out a config change to %s (%s since %s)", name, DescribePhase(r.Phase), r.Since.Format("15:04:05Z"))
	back := ok && seen.Mode == talos.ModeConfigured && recovered(in, next, seen)
	arrived := compared && (state == ConfigSame || state == configStaged)
	switch {
	case r.Stopped != "" && back && arrived:
		endRollout(next)
		return nil, true
	case r.Stopped != "":
		says[name] = core.Verdict{Reason: "RolloutStopped", Message: r.Stopped}
		return nil, false
	case r.Phase == core.PhaseAgain && compared && !arrived:
		return rollAgain(in, next, etcd, wanted, m, state, says), false
	case r.Phase == core.PhaseTried && compared && state == configUnstored && !late:
		return verifyTry(in, next, m, seen, says), false
	case (r.Phase == core.PhaseTried || r.Phase == core.PhaseTry) && compared && state == configChange:
		revertedTry(in, next, seen, says)
		return nil, false
	case r.Phase == core.PhaseSettle && back, r.Phase == core.PhaseStage && compared && state == configStaged, compared && state == ConfigSame && back:
		endRollout(next)
		return nil, true
	case late:
		stop(next, fmt.Sprintf("%s is not healthy %s after its config changed (%s); %s", name, in.Timing.ComeBack,
			cmp.Or(core.Unhealthy(in, next, name), DescribePhase(r.Phase)), stoppedRemedy), says)
	case r.Phase == core.PhaseTried && !ok && r.Cause != noNewConnection:
		r.Cause = noResponse
	}
	return nil, false
}

const noResponse = "the Talos API did not respond"

// Interrupt stops a rollout that waits for the machine. It continues if the machine recovers.
func Interrupt(next *statefile.State, name, why string) {
	if r := next.Rollout; r != nil && r.Machine == name && r.Stopped == "" {
		r.Stopped = why + "; " + stoppedRemedy
		core.ReleaseLock(next, core.LockRollout)
	}
}

// stoppedRemedy is the advice for a rollout stopped at an unavailable machine.
const stoppedRemedy = "the rollout is stopped until you repair the machine, correct the commit, or pause the machine"

// rollAgain retries an ineffective call after a delay, if the guards still hold.
func rollAgain(in *core.Input, next *statefile.State, etcd core.EtcdView, wanted []string, m *schema.TalosMachine, state configState,
	says map[string]core.Verdict) *core.Action {
	name := m.Metadata.Name
	if in.Elapsed(core.RolloutMoment(next.Rollout), next.Rollout.Since) < 12*in.Timing.Retry {
		return nil
	}
	if why := mayNotRoll(in, next, etcd, wanted, m); why != "" {
		says[name] = core.Verdictf("ChangePending", "the config of %s differs from Git; waiting: %s", name, why)
		return nil
	}
	return change(in, next, wanted, state, name, says)
}

// again records an ineffective call and schedules a retry, up to maxFailures attempts.
func again(in *core.Input, next *statefile.State, why string) {
	r := next.Rollout
	r.Failures++
	if r.Failures >= maxFailures {
		r.Stopped = fmt.Sprintf("the change failed on %s %d times (last error: %s); the rollout is stopped until Git changes", r.Machine,
			r.Failures, why)
	}
	r.Phase, r.Since = core.PhaseAgain, in.Timestamp()
	core.ReleaseLock(next, core.LockRollout)
}

// revertedTry handles a try that reverted unconfirmed. It retries if the agent missed the
// confirmation or the machine rebooted. Otherwise the change made the machine unreachable or
// unhealthy, and the rollout stops.
func revertedTry(in *core.Input, next *statefile.State, seen core.Seen, says map[string]core.Verdict) {
	r := next.Rollout
	switch {
	case r.Epoch != next.Writer.Epoch, r.Phase == core.PhaseTried && r.Cause == "" && seen.BootID == r.BootID:
		again(in, next, "the agent did not confirm it in time")
	case r.BootID != "" && seen.BootID != "" && seen.BootID != r.BootID:
		again(in, next, "the machine rebooted while it was trying the change")
	default:
		stop(next, rolledBack(r.Machine, cmp.Or(r.Cause, noResponse)), says)
		return
	}
	if r.Stopped != "" {
		says[r.Machine] = core.Verdict{Reason: "RolloutStopped", Message: r.Stopped}
	}
}

func stop(next *statefile.State, why string, says map[string]core.Verdict) {
	next.Rollout.Stopped = why
	core.ReleaseLock(next, core.LockRollout)
	says[next.Rollout.Machine] = core.Verdict{Reason: "RolloutStopped", Message: why}
}

// begin starts the rollout on the next machine.
func begin(in *core.Input, next *statefile.State, etcd core.EtcdView, wanted []string, changed []*schema.TalosMachine,
	states map[string]configState, says map[string]core.Verdict) *core.Action {
	for _, m := range changed {
		name := m.Metadata.Name
		seen, _ := in.Observed(name)
		if why := cmp.Or(mayNotRoll(in, next, etcd, wanted, m), outOfTurn(in, next, wanted, changed[0], m)); why != "" {
			says[name] = core.Verdictf("ChangePending", "the config of %s differs from Git; waiting: %s", name, why)
			continue
		}
		if why := core.Unhealthy(in, next, name); why != "" && abandonedTry(next.Machines[name], states[name], seen) {
			says[name] = core.Verdictf("RollingOut", "%s is trying a new config: %s", name, why)
			return nil
		}
		return change(in, next, wanted, states[name], name, says)
	}
	return nil
}

// change returns the call that changes a machine, after taking the virtual IP off it if necessary.
func change(in *core.Input, next *statefile.State, wanted []string, state configState, name string, says map[string]core.Verdict) *core.Action {
	seen, _ := in.Observed(name)
	kind := kindOf(state, seen)
	if kind == core.ActTry && seen.Config.RestartsAPIServer {
		if move := steps.MoveVIP(in, next, wanted, name); move.Act != nil {
			says[name] = core.Verdict{Reason: "RollingOut", Message: move.Act.Why}
			return move.Act
		} else if !move.Done() {
			says[name] = core.Verdict{Reason: "RollingOut", Message: move.Wait}
			return nil
		}
	}
	return configAction(in, next, kind, name, seen)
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

func configAction(in *core.Input, next *statefile.State, kind core.ActionKind, name string, seen core.Seen) *core.Action {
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

// endRollout ends the rollout on a machine. It leaves any remaining cordon to UncordonLeftovers.
func endRollout(next *statefile.State) {
	steps.ReleaseCordon(next, next.Rollout.Machine, next.Rollout.Evacuation)
	next.Rollout = nil
	core.ReleaseLock(next, core.LockRollout)
}

// Queued is the status of a machine that the rollout has not reached.
func Queued(s *statefile.State, name string, seen core.Seen) core.Verdict {
	message := fmt.Sprintf("the config of %s differs from Git", name)
	if seen.Config.NeedsReboot {
		message += " (takes effect at a reboot)"
	}
	if r := s.Rollout; r != nil && r.Stopped != "" {
		return core.Verdictf("ChangePending", "%s; the rollout is stopped at %s", message, r.Machine)
	}
	return core.Verdict{Reason: "ChangePending", Message: message + "; the change is queued"}
}

func UnsafeChange(name string, seen core.Seen) core.Verdict {
	return core.Verdictf("ChangeRefused", "the config in Git is unsafe for %s: %s; revert or correct the commit", name, seen.Config.Unsafe)
}
