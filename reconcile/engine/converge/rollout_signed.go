package converge

import (
	"slices"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/admit"
	"ichor.maesh.dev/reconcile/engine/canary"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
)

// StageForReboot plans the calls that give a machine its config before a signed reboot. It returns
// what the reboot waits for, or diag.None if it can start, with that config or without.
func StageForReboot(d *steps.Decision, name string) diag.Message {
	if d.In.OnlyOperations { // This staging is part of the operation.
		d.In.OnlyOperations = false
		defer func() { d.In.OnlyOperations = true }()
	}
	f := newRoller(d)
	m := d.In.Cluster.Machine(name)
	changed, _ := f.survey()
	toStage := slices.Contains(changed, m) && f.stagesForReboot(name)
	if !toStage && !f.mayUnstageForReboot(name) {
		return diag.None
	}
	switch v := f.ask(admit.StagedConfig, m); v.Outcome {
	case admit.Wait:
		return v.Message
	case admit.Stop:
		return f.unstageForReboot(name, v.Message)
	}
	if toStage {
		if wait := f.stageForReboot(m); wait != diag.None {
			return wait
		}
	}
	if !f.hasOutdatedStaged(name) {
		return diag.None
	}
	return f.unstageForReboot(name, diag.New(droppedFromGit))
}

// stagesForReboot reports whether a signed reboot should boot the machine's config change.
func (f *roller) stagesForReboot(name string) bool {
	if kindOf(f.states[name], f.In.Seen[name]) != core.ActStage {
		return false
	}
	if !f.repairs(name) {
		return true
	}
	// A repair needs no canary, and nothing rolls it back. It therefore replaces only a config that
	// the machine has booted and not survived, to which a rollback would not return either.
	return canary.RunsUntested(f.Next, name, f.In.Seen[name].Config)
}

// mayUnstageForReboot reports whether a signed reboot can return to the config that the machine runs.
func (f *roller) mayUnstageForReboot(name string) bool {
	if f.repairs(name) && canary.RunsUntested(f.Next, name, f.In.Seen[name].Config) {
		return false // The machine has failed with that config.
	}
	return f.hasIdleStaged(name)
}

// unstageForReboot lets a signed reboot start without the staged config.
func (f *roller) unstageForReboot(name string, why diag.Message) diag.Message {
	if !f.mayUnstageForReboot(name) {
		return diag.None
	}
	if f.Signed.Action == nil && f.Queued(activity.Rollout) == diag.None {
		f.Signed.Action = f.unstage(name, why)
	}
	return diag.Newf("removing the staged config from %s first: %s", name, why)
}

// stageForReboot returns diag.None if the config is not admitted. The reboot then starts without it.
func (f *roller) stageForReboot(m *schema.TalosMachine) diag.Message {
	name := m.Metadata.Name
	if f.Signed.Action != nil {
		return stagingFirst(name)
	}
	own := f.Next.FlightOf(name)
	if core.AnyRollout(f.Next) != nil && !retries(own) {
		return diag.None
	}
	request := f.turnRequest(m)
	request.Exceptions = append(request.Exceptions, admit.SignedReboot)
	config := request
	config.Step = admit.Config
	if !admit.Ask(f.Decision, config).Admitted() {
		return diag.None
	}
	if v := admit.Check(f.Decision, request); !v.Admitted() {
		return f.takeTurnOf(v.Peer, name)
	}
	if retries(own) && (rebooting(own.Rollout) || !f.retryIsDue(own.Rollout)) {
		return stagingFirst(name)
	}
	call := f.change(name)
	if !admit.Send(f.Decision, *call).Admitted() {
		return diag.None
	}
	f.Signed.Action = call
	return stagingFirst(name)
}

// takeTurnOf removes the staged config of another machine, so that name can boot the change instead.
func (f *roller) takeTurnOf(other, name string) diag.Message {
	switch {
	case hasSignedReboot(f.Next, other) && f.Next.Machines[other].StagedDigest != "":
		return diag.Newf("%s tests the config change first", other).With(remedy.Do("wait for its reboot, or cancel that operation"))
	case !f.canUnstage(other):
		return diag.None
	}
	f.Signed.Action = f.unstage(other, diag.New(name+" is rebooted first"))
	return stagingFirst(name)
}

func stagingFirst(name string) diag.Message {
	return diag.Newf("staging the config change on %s first", name)
}
