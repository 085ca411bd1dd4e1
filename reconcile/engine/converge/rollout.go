package converge

import (
	"cmp"
	"fmt"
	"strings"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/admit"
	"ichor.maesh.dev/reconcile/engine/canary"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/virtualip"
	"ichor.maesh.dev/reconcile/engine/waves"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

var phaseDescriptions = map[clusterstate.RolloutPhase]string{
	clusterstate.PhaseTry:      "applying in try mode",
	clusterstate.PhaseTried:    "in try mode",
	clusterstate.PhaseConfirm:  "confirming",
	clusterstate.PhaseSettle:   "settling",
	clusterstate.PhaseRecover:  "recovering",
	clusterstate.PhaseStage:    "staging",
	clusterstate.PhaseAgain:    "waiting to retry",
	clusterstate.PhaseDrain:    "draining",
	clusterstate.PhaseReboot:   "rebooting",
	clusterstate.PhaseUncordon: "uncordoning",
	clusterstate.PhaseLater:    "waiting to retry the drain",
}

// DescribePhase returns a rollout phase as shown to users.
func DescribePhase(phase clusterstate.RolloutPhase) string {
	return cmp.Or(phaseDescriptions[phase], string(phase))
}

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
		seen, _ := f.In.Observed(name)
		if !f.Eligible(name) || seen.Config.Problem != "" {
			continue
		}
		f.states[name] = CompareConfigs(f.Next, name, seen.Config)
		if v := f.mayQueue(name); !v.Admitted() {
			f.verdicts[name] = f.describeExclusion(name, v)
			continue
		}
		switch f.states[name] {
		case configStaged:
			staged = append(staged, m)
		case configChange, configUnstored:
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
	} else if len(calls) == 0 && !f.yielded {
		calls = f.overtake(changed, staged)
	}
	calls = append(calls, f.refill(changed, staged, calls)...)
	calls = append(calls, f.startRollbacks(changed, staged, calls)...)
	return waves.Together(f.Decision, core.LockRollout, core.Rollouts(f.Next), calls)
}

// start begins with the next machine or wave. A staged config is rebooted before another is staged.
func (f *roller) start(changed, staged []*schema.TalosMachine) []core.Action {
	if calls, started := f.beginReboot(staged); started {
		return calls
	}
	return f.begin(f.withTurn(changed, staged))
}

const noResponse = "the Talos API did not respond"

// Interrupt stops a rollout that waits for the machine. It continues if the machine recovers.
func Interrupt(next *clusterstate.State, name, why string) {
	if r := next.FlightOf(name).Rollout; r != nil && r.Stopped == diag.None {
		r.Stopped = diag.Newf("%s; the rollout is stopped", why).With(stoppedRemedies...)
		releaseLock(next)
	}
}

// stoppedRemedies continue a rollout that has stopped at an unhealthy machine.
var stoppedRemedies = []remedy.Remedy{remedy.Revert, remedy.Correct, core.RepairMachine}

func (f *roller) stop(r *clusterstate.RolloutState, why diag.Message) {
	r.Stopped = why
	releaseLock(f.Next)
	f.reportStop(r)
}

// begin starts the rollout on the next machine or wave.
func (f *roller) begin(changed []*schema.TalosMachine) []core.Action {
	for n, m := range changed {
		name := m.Metadata.Name
		seen, _ := f.In.Observed(name)
		if why := f.askInTurn(admit.Config, m, changed[0]).Message; why != diag.None {
			f.verdicts[name] = core.Verdictf("ChangePending", "the config of %s differs from Git; waiting: %s", name, why)
			continue
		}
		if why := core.Unhealthy(f.In, f.Next, name); why != "" && abandonedTry(f.Next.Machines[name], f.states[name], seen) {
			f.verdicts[name] = core.Verdictf("RollingOut", "%s is trying a new config: %s", name, why)
			return nil
		}
		if unstage := f.unstageBeforeTry(m, changed); unstage != nil {
			return []core.Action{*unstage}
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
		if move := virtualip.Move(f.In, f.Next, f.Wanted, name); move.Act != nil {
			f.verdicts[name] = core.Verdict{Reason: "RollingOut", Message: move.Act.Why}
			return move.Act
		} else if !move.Done() {
			f.Plan.Waits.Add(core.Wait{Machine: name, Message: move.Wait, EndedBy: core.Time})
			f.verdicts[name] = core.Verdict{Reason: "RollingOut", Message: move.Wait}
			return nil
		}
	}
	action := configAction(f.In, kind, name, seen)
	action.Repair = f.repairs(name)
	if !action.Repair && kind != core.ActConfirm {
		action.Change = canary.CountedChange(f.Decision, f.In.Cluster.Machine(name), kind == core.ActStage)
	}
	return action
}

// abandonedTry reports a try that outlived its rollout, as when the machine was paused briefly.
func abandonedTry(memory *clusterstate.MachineState, state configState, seen core.Seen) bool {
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
		Kind: kind, Owner: clusterstate.OwnerRollout, Machine: name, UUID: seen.UUID, Boot: seen.BootID, Digest: seen.Config.Wanted, Lock: core.LockRollout, Attempt: 1,
		Facts: map[string]string{"active": seen.Config.Active, "persistent": seen.Config.Persistent, "ready": core.YesNo(core.RunsReady(seen))},
		Why:   diag.Newf(why, name),
	}
	failing := problemKeys(seen)
	if kind == core.ActTry && seen.Config.RestartsEtcd {
		action.Facts["etcd"] = "restarts"
		if !core.RunsReady(seen) && etcdIsDown(in, seen) {
			failing = append(failing, etcdDown.Key())
		}
	}
	if len(failing) > 0 {
		action.Facts["failing"] = strings.Join(failing, ",")
	}
	if passed := core.PassedChecks(in, name); passed != "" && kind == core.ActTry {
		action.Facts["passed"] = passed
	}
	return action
}

func setRollout(s *clusterstate.State, name string, r *clusterstate.RolloutState) {
	s.EditFlight(name, func(f *clusterstate.Flight) { f.Rollout = r })
}

// endRollout ends the rollout on a machine. It leaves any remaining cordon to uncordonLeftovers.
func endRollout(next *clusterstate.State, r *clusterstate.RolloutState) {
	steps.ReleaseCordon(next, r.Machine, r.Evacuation)
	setRollout(next, r.Machine, nil)
	releaseLock(next)
}

// needsLock reports whether the rollout advances on any machine.
func needsLock(s *clusterstate.State) bool {
	return core.FindRollout(s, core.Advances) != nil || core.WaveWaits(s)
}

// releaseLock releases the cluster lock once no flight needs it.
func releaseLock(s *clusterstate.State) {
	if !needsLock(s) {
		core.ReleaseLock(s, core.LockRollout)
	}
}

// Queued is the status of a machine that the rollout has not reached.
func Queued(s *clusterstate.State, name string, seen core.Seen) core.Verdict {
	message := fmt.Sprintf("the config of %s differs from Git", name)
	if seen.Config.NeedsReboot {
		message += " (takes effect at a reboot)"
	}
	if r := core.FindRollout(s, func(r *clusterstate.RolloutState) bool { return r.Stopped != diag.None }); r != nil {
		return core.Verdictf("ChangePending", "%s; the rollout is stopped at %s", message, r.Machine)
	}
	return core.Verdict{Reason: "ChangePending", Message: diag.New(message + "; the change is queued")}
}

func UnsafeChange(name string, seen core.Seen) core.Verdict {
	return core.Verdictf("ChangeRefused", "the config in Git is unsafe for %s: %s", name, diag.Load(seen.Config.Unsafe, seen.Config.Diagnosis)).
		With(remedy.Revert, remedy.Correct)
}
