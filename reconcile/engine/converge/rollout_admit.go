package converge

import (
	"cmp"
	"slices"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/admit"
	"ichor.maesh.dev/reconcile/engine/canary"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/upgrade"
	"ichor.maesh.dev/schema"
)

// request describes a step of a machine's config change for its admission.
func (f *roller) request(step admit.Step, name string) admit.Request {
	seen, _ := f.In.Observed(name)
	r := admit.Request{Step: step, Machine: name, Obstacle: upgrade.EtcdImageObjection(f.In, f.Next, name)}
	if r.Obstacle == diag.None && upgrade.TooOldForConfig(seen) {
		r.Obstacle = diag.Newf("the config has documents that need Talos %s, and %s runs %s", seen.Config.NeedsTalos, name, seen.TalosVersion)
	}
	if f.repairs(name) {
		r.Exceptions = append(r.Exceptions, admit.Repair)
	}
	if f.states[name] == configUnstored {
		r.Exceptions = append(r.Exceptions, admit.Started)
	}
	return r
}

func (f *roller) ask(step admit.Step, m *schema.TalosMachine) admit.Verdict {
	return admit.Ask(f.Decision, f.request(step, m.Metadata.Name))
}

// askInTurn is ask for a machine that would overtake first.
func (f *roller) askInTurn(step admit.Step, m, first *schema.TalosMachine) admit.Verdict {
	turn := TurnOf(f.In, f.Next, m)
	r := f.request(step, m.Metadata.Name)
	r.Turn = admit.Turn{First: first.Metadata.Name, Cordoned: turn == cordonedTurn, Last: turn == agentControlPlaneTurn || turn == agentWorkerTurn}
	return admit.Ask(f.Decision, r)
}

// mayQueue decides whether a compared machine joins the queue.
func (f *roller) mayQueue(name string) admit.Verdict {
	state := f.states[name]
	if state == ConfigSame && f.In.Seen[name].Config.Unsafe == "" {
		return admit.Verdict{}
	}
	r := admit.Request{Step: admit.Queue, Machine: name, Foreign: state == configForeign}
	// Storing what a machine runs changes nothing, unless it replaces the config of an install.
	if state != configUnstored || upgrade.StagedForInstall(f.Decision, name) {
		r.Upgrade = upgrade.HoldsConfig(f.Decision, name)
	}
	if state == configChange {
		r.Obstacle = f.obstacle(name).Message
	}
	return admit.Check(f.Decision, r)
}

// obstacle returns what must happen elsewhere before a machine gets its config.
func (f *roller) obstacle(name string) core.Verdict {
	return cmp.Or(heldForKubeProxy(f.Decision, name), heldForEndpoint(f.Decision, name))
}

// describeExclusion returns the status of a machine that mayQueue has not admitted.
func (f *roller) describeExclusion(name string, v admit.Verdict) core.Verdict {
	switch v.Reason {
	case admit.UnsafeConfig:
		return UnsafeChange(name, f.In.Seen[name])
	case admit.ForeignConfig:
		return core.Verdict{Reason: "ForeignConfig", Message: v.Message}
	case admit.AlarmFirst:
		return core.Verdictf("ChangePending", "the config of %s differs from Git; waiting: %s", name, v.Message)
	case admit.Obstacle:
		return f.obstacle(name)
	}
	// The upgrade waits for the same freeze or cluster, and its own message has no exit from that.
	if stop := admit.CheckStart(f.Decision, f.request(admit.Try, name)); !stop.Admitted() {
		return core.Verdictf("ChangePending", "the config of %s differs from Git; %s; also, %s", name, stop.Message, v.Message)
	}
	return core.Verdictf("ChangePending", "the config of %s differs from Git; %s", name, v.Message)
}

// turnRequest describes the next call to a machine in the queue.
func (f *roller) turnRequest(m *schema.TalosMachine) admit.Request {
	name := m.Metadata.Name
	if kindOf(f.states[name], f.In.Seen[name]) != core.ActStage {
		return f.request(admit.Try, name)
	}
	r := f.request(admit.Stage, name)
	r.Change = canary.ConfigChange(f.In, m)
	return r
}

// withTurn returns the machines of the queue that may get their config, and reports why the others wait.
func (f *roller) withTurn(changed, staged []*schema.TalosMachine) []*schema.TalosMachine {
	return slices.DeleteFunc(slices.Clone(changed), func(m *schema.TalosMachine) bool {
		r := f.turnRequest(m)
		if len(staged) > 0 {
			r.Turn.First = staged[0].Metadata.Name
		}
		return !f.hasTurn(r)
	})
}

// hasTurn answers a turnRequest, and reports a wait.
func (f *roller) hasTurn(r admit.Request) bool {
	v := admit.Check(f.Decision, r)
	if v.Admitted() {
		return true
	}
	if v.Reason.StopsEveryChange() {
		f.verdicts[r.Machine] = f.describeStop(r, v)
		admit.NoteWait(f.Decision, r)
		return false
	}
	if r.Step == admit.Try {
		f.verdicts[r.Machine] = core.Verdict{Reason: "ChangePending", Message: v.Message}
		return false
	}
	f.verdicts[r.Machine] = f.describeStagingWait(r.Machine, v)
	if v.Peer == "" { // Otherwise it shares the wait of that machine.
		admit.NoteWait(f.Decision, f.request(admit.Reboot, r.Machine))
	}
	return false
}

// describeStop returns the status of a machine while no change may start.
func (f *roller) describeStop(r admit.Request, v admit.Verdict) core.Verdict {
	// A signed reboot brings a change during a freeze, but not to a failing machine.
	if r.Step == admit.Stage && f.Next.SharedWait == nil && !f.repairs(r.Machine) {
		return f.describeStagingWait(r.Machine, v).With(core.ShortenFreeze)
	}
	return core.Verdictf("ChangePending", "the config of %s differs from Git; %s", r.Machine, v.Message)
}

// describeRebootWait returns the end of the status of a machine whose reboot is not admitted, or diag.None.
func describeRebootWait(v admit.Verdict) diag.Message {
	if v.Admitted() || slices.Contains([]admit.Reason{admit.SharedFiles, admit.ManualReboots, admit.Calendar, admit.BootEntryInDoubt, admit.EtcdPortClosed}, v.Reason) {
		return v.Message
	}
	return diag.Newf("waiting: %s", v.Message)
}
