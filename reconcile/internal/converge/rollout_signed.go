package converge

import (
	"fmt"
	"slices"

	"ichor.maesh.dev/reconcile/internal/activity"
	"ichor.maesh.dev/reconcile/internal/admit"
	"ichor.maesh.dev/reconcile/internal/canary"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/schema"
)

// StageForReboot plans the calls that give a machine its config before a signed reboot. It returns
// what the reboot waits for, or "" if it can start, with that config or without.
func StageForReboot(d *steps.Decision, name string) string {
	if d.In.OnlyOperations { // This staging is part of the operation.
		d.In.OnlyOperations = false
		defer func() { d.In.OnlyOperations = true }()
	}
	f := newRoller(d)
	m := d.In.Cluster.Machine(name)
	changed, _ := f.survey()
	toStage := slices.Contains(changed, m) && f.needsStaging(name)
	if !toStage && !f.hasOwnStaged(name) {
		return ""
	}
	switch v := f.ask(admit.StagedConfig, m); v.Outcome {
	case admit.Wait:
		return v.Message
	case admit.Stop:
		return f.unstageForReboot(name, v.Message)
	}
	if !toStage {
		return ""
	}
	return f.stageForReboot(m)
}

// unstageForReboot lets a signed reboot start without the config that is held.
func (f *roller) unstageForReboot(name, why string) string {
	if !f.hasOwnStaged(name) {
		return ""
	}
	if f.Signed.Action == nil && f.Queued(activity.Rollout) == "" {
		f.Signed.Action = f.unstage(name, why)
	}
	return why
}

func (f *roller) stageForReboot(m *schema.TalosMachine) string {
	name := m.Metadata.Name
	wait := fmt.Sprintf("staging the config change on %s first", name)
	if f.Signed.Action != nil || retries(core.FlightOf(f.Next, name)) {
		return wait
	}
	request := f.request(admit.Config, name)
	request.Exceptions = append(request.Exceptions, admit.SignedReboot)
	if core.AnyRollout(f.Next) != nil || !admit.Ask(f.Decision, request).Admitted() {
		return ""
	}
	call := f.change(name)
	if admit.Send(f.Decision, *call).Admitted() {
		f.Signed.Action = call
		return wait
	}
	other := firstOther(canary.ByRole(f.In.Cluster, f.Next)[string(m.Spec.Role)], name)
	switch {
	case other == "":
		return ""
	case hasSignedReboot(f.Next, other) && f.Next.Machines[other].StagedDigest != "":
		return fmt.Sprintf("%s tests the config change first; wait for its reboot, or cancel that operation", other)
	case !f.canUnstage(other):
		return ""
	}
	f.Signed.Action = f.unstage(other, name+" is rebooted first")
	return wait
}
