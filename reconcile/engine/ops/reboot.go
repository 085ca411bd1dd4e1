package ops

import (
	"cmp"
	"fmt"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/admit"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/trial"
	"ichor.maesh.dev/schema"
)

const StepRebooted = "reboot"

// refuseReboot requires a machine that the cluster can do without.
func refuseReboot(s Situation) (refuse, wait diag.Message) {
	m, refuse := s.Target(s.Spec.Node.MachineRef)
	if refuse != diag.None {
		return refuse, diag.None
	}
	request := admit.Request{Step: admit.RequestedReboot, Machine: m.Metadata.Name, SkipDrain: s.skipsDrain()}
	if s.Spec.Node.SkipGates {
		request.Exceptions = []core.Exception{admit.RiskyBoot}
	}
	refuse, wait = admit.Check(s.Decision, request).Split()
	return refuse, cmp.Or(wait, s.awaitWrites(m))
}

// nextReboot drains the machine, reboots it once and waits for it.
func nextReboot(s Situation) move {
	name := s.Spec.Node.MachineRef.Name
	if s.Spec.Node.SkipGates && s.untouched() {
		trial.Accept(s.Decision, name)
	}
	if s.sent(core.ActReboot) > 0 {
		return s.finishReboot(name)
	}
	if p := s.awaitHandover(name); !p.Done() {
		return move{Step: stepPrepare, act: p.Act, Wait: p.Wait, Pause: p.Stuck}
	}
	step := steps.Disrupt(s.Decision, s.disruption(refuseReboot), steps.StageCheck)
	if step.Stage == steps.StageDrain {
		s.report(name, "Rebooting", diag.Newf("draining %s before its reboot (operation %s)", name, s.Op.Name))
	}
	if step.Stage != steps.StageCall {
		return s.prepare(step)
	}
	s.report(name, "Rebooting", diag.Newf("%s is about to reboot (operation %s)", name, s.Op.Name))
	seen, _ := s.In.Observed(name)
	s.Op.BootID = seen.BootID
	return move{Step: StepRebooted, act: steps.RebootAction(name, seen, fmt.Sprintf("rebooting %s for operation %s", name, s.Op.Name))}
}

// finishReboot waits for the machine to return, and uncordons it.
func (s Situation) finishReboot(name string) move {
	step := steps.Disrupt(s.Decision, s.disruption(refuseReboot), steps.StageReturn)
	late := !step.NeedKubernetes && s.overdue(s.In.Timing.Return)
	state := diag.New("it is back")
	if step.Stage == steps.StageReturn {
		seen, _ := s.In.Observed(name)
		switch state = step.Wait; {
		case late:
			return s.fail(name, diag.Newf("%s did not come back within %s of its reboot: %s; this operation does not reboot it again; %s completes once it is back",
				name, s.In.Timing.Return, state, s.Op.Name).With(remedy.Do("check its console"), remedy.Cancel))
		case seen.BootID != s.Op.BootID && core.NeedsRepair(s.In, s.Next, name) && seen.Config.Wanted != "" && seen.Config.Wanted != seen.Config.Active:
			// The lock would keep out the config that may repair it.
			return s.fail(name, s.describeCorrection(name, state))
		case steps.YieldsToReturn(s.Decision, name, s.Since()):
			return move{Pause: diag.Newf("%s; %s returns to its previous config meanwhile, and %s completes once %s is back",
				state, s.NextReturn, s.Op.Name, name).With(remedy.Do("wait for that"))}
		}
		state = diag.Newf("%s%s", state, steps.WaitNote(s.In, name, s.Op.StepSince))
	}
	s.report(name, "Rebooting", diag.Newf("rebooting %s (operation %s): %s", name, s.Op.Name, state))
	switch {
	case step.Stage == steps.StageDone:
		return move{Step: StepRebooted, Done: s.rebooted(name)}
	case late:
		return s.fail(name, diag.Newf("%s rebooted and is Ready (boot %s), but could not be uncordoned", name, core.Short(s.Op.BootID)))
	}
	return move{Step: StepRebooted, act: step.Act, Wait: step.Wait}
}

// describeCorrection explains how a machine that fails after its reboot gets the config in Git.
func (s Situation) describeCorrection(name string, failure diag.Message) diag.Message {
	manual := s.In.Cluster.Object.Spec.Rollout.RebootPolicy() == schema.RebootsManual
	if manual && s.In.Seen[name].Config.NeedsReboot {
		reboot := core.Reboot(name)
		if s.RepairMustSkipDrain(name) {
			reboot = reboot.Flag("--skip-drain")
		}
		return diag.Newf("%s; the config in Git may repair it, and needs another reboot", failure).With(reboot)
	}
	return diag.Newf("%s; the config in Git may repair it, so the rollout goes next, and %s completes once the machine is Ready", failure, s.Op.Name)
}

// lateReboot completes a reboot once its machine is back and uncordoned.
func lateReboot(s Situation) diag.Message {
	if s.sent(core.ActReboot) == 0 || steps.Disrupt(s.Decision, s.disruption(refuseReboot), steps.StageReturn).Stage != steps.StageDone {
		return diag.None
	}
	return s.rebooted(s.Spec.Node.MachineRef.Name)
}

func (s Situation) rebooted(name string) diag.Message {
	seen, _ := s.In.Observed(name)
	state := "is Ready"
	if s.Etcd.ReadOnly() {
		state = "is running" // Kubernetes cannot confirm more.
	}
	said := fmt.Sprintf("%s rebooted (boot %s, previously %s) and %s", name, core.Short(seen.BootID), core.Short(s.Op.BootID), state)
	if view := seen.Config; view.NeedsReboot && view.Wanted != view.Active {
		said += "; it does not have the config change in Git yet, and its status says why"
	}
	return diag.Newf("%s%s%s", said, steps.DrainNote(s.Op.Evacuation), s.alarmNote())
}
