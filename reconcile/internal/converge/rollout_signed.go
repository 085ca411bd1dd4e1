package converge

import (
	"slices"

	"ichor.maesh.dev/internal/diag"
	"ichor.maesh.dev/internal/remedy"
	"ichor.maesh.dev/reconcile/internal/activity"
	"ichor.maesh.dev/reconcile/internal/admit"
	"ichor.maesh.dev/reconcile/internal/canary"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/handover"
	"ichor.maesh.dev/reconcile/internal/steps"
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
	if !toStage && !f.hasOwnStaged(name) {
		return diag.None
	}
	switch v := f.ask(admit.StagedConfig, m); v.Outcome {
	case admit.Wait:
		return v.Message
	case admit.Stop:
		return f.unstageForReboot(name, v.Message)
	}
	if !toStage {
		return diag.None
	}
	return f.stageForReboot(m)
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
	// is itself untested.
	return canary.Is(f.Next, name)
}

// unstageForReboot lets a signed reboot start without the config that is held.
func (f *roller) unstageForReboot(name string, why diag.Message) diag.Message {
	if !f.hasOwnStaged(name) {
		return diag.None
	}
	if f.Signed.Action == nil && f.Queued(activity.Rollout) == diag.None {
		f.Signed.Action = f.unstage(name, why)
	}
	return why
}

func (f *roller) stageForReboot(m *schema.TalosMachine) diag.Message {
	name := m.Metadata.Name
	if f.Signed.Action != nil {
		return stagingFirst(name)
	}
	// A repair does not wait for a retry, which a second failing machine can hold indefinitely.
	if retries(core.FlightOf(f.Next, name)) && !core.NeedsRepair(f.In, f.Next, name) {
		return stagingFirst(name)
	}
	request := f.request(admit.Config, name)
	request.Exceptions = append(request.Exceptions, admit.SignedReboot)
	if core.AnyRollout(f.Next) != nil || !admit.Ask(f.Decision, request).Admitted() {
		return diag.None
	}
	if peer := handover.StagedPeer(f.Decision, name); peer != "" {
		return f.takeTurnOf(peer, name)
	}
	call := f.change(name)
	if admit.Send(f.Decision, *call).Admitted() {
		f.Signed.Action = call
		return stagingFirst(name)
	}
	other := firstOther(canary.ByRole(f.In.Cluster, f.Next)[string(m.Spec.Role)], name)
	if other == "" {
		return diag.None
	}
	return f.takeTurnOf(other, name)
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
