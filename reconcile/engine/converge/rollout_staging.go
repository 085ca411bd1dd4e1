package converge

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/admit"
	"ichor.maesh.dev/reconcile/engine/canary"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/upgrade"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// A staged config takes effect at any boot, also after a power cut. It is therefore staged only
// when its reboot may follow, and removed again if that is no longer so. Package admit has the rules.

// needsStaging reports whether the machine's next call is to stage a config that is no repair.
func (f *roller) needsStaging(name string) bool {
	return kindOf(f.states[name], f.In.Seen[name]) == core.ActStage && !f.repairs(name)
}

// holdsReboots reports whether a change can wait for its reboot for long.
func holdsReboots(in *core.Input, s *clusterstate.State) bool {
	return in.Cluster.Object.Spec.Rollout.RebootPolicy() != schema.RebootsAutomatic || in.Frozen(s)
}

// holdsRebootOf is holdsReboots for one machine, whose change may pass a freeze.
func holdsRebootOf(d *steps.Decision, name string) bool {
	frozen := d.In.Frozen(d.Next) && !admit.RebootsInFreeze(d, name)
	return frozen || d.In.Cluster.Object.Spec.Rollout.RebootPolicy() != schema.RebootsAutomatic
}

// TrackWithheld records a change that waits while its machine is healthy, and so is not the repair
// of a later failure. Undoing a manual change may be one.
func TrackWithheld(d *steps.Decision, name string, seen core.Seen) {
	memory, view := d.Next.Machines[name], seen.Config
	switch {
	case view.Wanted == "":
	case view.Wanted == view.Active || !view.NeedsReboot || memory.Drifted:
		memory.Withheld = ""
	case memory.Managed && memory.Unhealthy == nil && core.RunsReady(seen) && holdsRebootOf(d, name):
		memory.Withheld = view.Wanted
	case memory.Withheld != view.Wanted:
		memory.Withheld = ""
	}
}

// repairs reports whether a config may be what repairs the machine, so that it must not wait.
func (f *roller) repairs(name string) bool {
	switch {
	case rollsBack(f.Next, name):
		return true
	case !core.NeedsRepair(f.In, f.Next, name) || f.Next.Machines[name].Withheld != "":
		return false
	case holdsReboots(f.In, f.Next) || !slices.Contains(f.Wanted, name):
		return true
	}
	if seen, _ := f.In.Observed(name); core.EtcdLacks(seen) != "" && !seen.Config.NeedsReboot {
		return true // It would fail with its peers too, and a try can be taken back.
	}
	// Nothing records the age of the change, and a control plane may fail only for lack of its peers.
	absent := func(peer string) bool {
		m, memory := f.In.Cluster.Machine(peer), f.Next.Machines[peer]
		if m == nil || !f.Excluded(m).None() {
			return false
		}
		isMember := memory != nil && memory.MemberID != ""
		return isMember && memory.Unhealthy != nil && !core.NeedsRepair(f.In, f.Next, peer)
	}
	return !slices.ContainsFunc(f.Wanted, absent)
}

// describeStagingWait returns the status of a machine whose config must not be staged yet.
func (f *roller) describeStagingWait(name string, v admit.Verdict) core.Verdict {
	preposition, calendar := admit.CalendarWait(f.Decision, name)
	manual := f.In.Cluster.Object.Spec.Rollout.RebootPolicy() == schema.RebootsManual
	waitsForSignature := manual || calendar != diag.None
	now := core.Reboot(name).When("to reboot it now")
	needs := fmt.Sprintf("%s has a config change that needs a reboot (changing %s)", name, cmp.Or(f.In.Seen[name].Config.Why, "it"))
	switch {
	case v.Reason == admit.LastManager:
		return core.Verdict{Reason: "RebootRequired", Message: v.Message}
	case v.Peer != "" && (!waitsForSignature || !f.canUnstage(v.Peer)):
		return core.Verdictf("ChangePending", "the config of %s differs from Git; waiting until %s has rebooted and is healthy with its config change%s",
			name, v.Peer, f.canaryHint(v.Peer))
	case v.Peer != "" && manual:
		return core.Verdictf("RebootRequired", "%s; it is staged once %s has rebooted with it", needs, v.Peer).With(now)
	case calendar == diag.None:
		return core.Verdictf("RebootRequired", "%s; waiting: %s", needs, v.Message)
	case manual:
		return core.Verdictf("RebootRequired", "%s; it is staged %s %s", needs, preposition, calendar).With(now)
	}
	return core.Verdictf("RebootRequired", "%s; it reboots %s %s", needs, preposition, calendar).With(now)
}

// canaryHint returns a message suffix with the remedy for a canary that does not proceed by itself.
func (f *roller) canaryHint(name string) diag.Message {
	if _, responds := f.In.Observed(name); !responds {
		return diag.Newf("; %s is unreachable", name).With(remedy.Do("start it"), remedy.Edit("pause it"), core.RemoveIfDown(f.In, name))
	}
	if core.NeedsRepair(f.In, f.Next, name) {
		return diag.Newf("; %s is failing", name).
			With(remedy.Do("repair it"), remedy.Edit("correct the commit, or pause the machine"))
	}
	return diag.None
}

// canUnstage reports whether a machine has a config that Ichor staged, and no work that needs it.
func (f *roller) canUnstage(name string) bool {
	return f.hasOwnStaged(name) && !hasSignedReboot(f.Next, name)
}

// hasOwnStaged is canUnstage without regard to signed reboots.
func (f *roller) hasOwnStaged(name string) bool {
	return f.hasIdleStaged(name) && !f.repairs(name)
}

// hasIdleStaged reports whether a machine has a config that Ichor staged, and no rollout or install in flight.
func (f *roller) hasIdleStaged(name string) bool {
	memory, view := f.Next.Machines[name], f.In.Seen[name].Config
	if _, compared := f.states[name]; !compared {
		return false
	}
	staged := memory.StagedDigest != "" && memory.StagedDigest == view.Persistent
	if !staged || view.Active != memory.ConfigDigest {
		return false
	}
	r := f.Next.FlightOf(name).Rollout
	return (r == nil || f.givesUpStaged(r)) && !upgrade.StagedForInstall(f.Decision, name)
}

// hasSignedReboot reports whether an operation is about to reboot a machine, or is doing so.
func hasSignedReboot(s *clusterstate.State, name string) bool {
	return slices.ContainsFunc(s.Operations, func(op *clusterstate.OperationState) bool {
		return op.Target == name && op.Action == schema.ActionReboot && (op.Phase == clusterstate.OperationPending || op.Phase == clusterstate.OperationRunning)
	})
}

// unstageSurplus returns the call that removes a config which must not stay staged, or nil.
func (f *roller) unstageSurplus() *core.Action {
	if f.Queued(activity.Rollout) != diag.None || core.WaveWaits(f.Next) || activity.Trying(f.Next) {
		return nil
	}
	var surplus []*schema.TalosMachine
	for _, m := range f.In.Cluster.Machines {
		// A config that Git has reverted is replaced by the rollout, unless that has stopped or waits.
		if name := m.Metadata.Name; f.canUnstage(name) && (f.states[name] != configUnstored || canary.FailedElsewhere(f.Next, name) != "" || f.staysOutdated(m)) {
			surplus = append(surplus, m)
		}
	}
	if len(surplus) == 0 {
		return nil
	}
	sortRollout(f.Decision, surplus)
	for _, m := range slices.Backward(surplus) { // The next machine to reboot keeps its config.
		if why := f.whyUnstage(m); why != diag.None {
			return f.unstage(m.Metadata.Name, why)
		}
	}
	return nil
}

// whyUnstage returns why a machine must not keep its staged config, or diag.None.
func (f *roller) whyUnstage(m *schema.TalosMachine) diag.Message {
	name := m.Metadata.Name
	r := f.request(admit.KeepStaged, name)
	r.Change = canary.StagedChange(f.Next, name)
	r.Upgrade = upgrade.ObjectionToStaged(f.Decision, name)
	if v := admit.Check(f.Decision, r); !v.Admitted() {
		return v.Message
	}
	if v := admit.Decide(f.Decision, f.request(admit.StagedConfig, name)); v.Outcome == admit.Stop {
		return v.Message
	}
	if f.staysOutdated(m) {
		return diag.New(droppedFromGit)
	}
	return diag.None
}

const droppedFromGit = "Git no longer has it"

// hasOutdatedStaged reports whether Git has dropped the config that a machine would boot.
func (f *roller) hasOutdatedStaged(name string) bool {
	view := f.In.Seen[name].Config
	return view.Wanted != "" && view.Persistent != view.Wanted
}

// staysOutdated reports whether Git has dropped the staged config, and the rollout cannot replace it now.
func (f *roller) staysOutdated(m *schema.TalosMachine) bool {
	return f.hasOutdatedStaged(m.Metadata.Name) && !f.ask(admit.Config, m).Admitted()
}

func (f *roller) unstage(name string, why diag.Message) *core.Action {
	seen := f.In.Seen[name]
	return &core.Action{Kind: core.ActStage, Owner: clusterstate.OwnerUnstage, Machine: name, UUID: seen.UUID, Boot: seen.BootID, Digest: seen.Config.Active, Lock: core.LockRollout, Attempt: 1,
		Facts: map[string]string{"active": seen.Config.Active, "persistent": seen.Config.Persistent, canary.FactUnstage: "yes"},
		Why:   diag.Newf("removing the staged config from %s, because %s", name, why.Bare())}
}

// Unstages reports whether a call stages the machine's active config.
func Unstages(a core.Action) bool { return a.Facts[canary.FactUnstage] != "" }

func resolveUnstage(d *steps.Decision, intent clusterstate.Intent) steps.Outcome {
	memory := d.Next.Machines[intent.Machine]
	seen, _ := d.In.Observed(intent.Machine)
	switch view := seen.Config; {
	case memory == nil:
		return steps.TimedOut("the machine is no longer in the state")
	case cmp.Or(view.Persistent, view.Active) == intent.Digest:
		memory.PersistentDigest = intent.Digest
		memory.StagedDigest = ""
		memory.Unproved = nil
		return steps.Done(diag.New("the machine has no staged config"))
	case intent.Outcome == clusterstate.OutcomeRefused && !intent.Withdrawn:
		memory.StagedDigest = "" // Repeating the call would hold up the rollout forever.
		return steps.RefusedByMachine(intent)
	case steps.NoEffect(d.In, d.Next, intent, min(d.In.Timing.TryTimeout, time.Minute)):
		return steps.Ineffective("the call had no effect")
	}
	return steps.Waiting(diag.New("waiting for the machine to report the config"))
}
