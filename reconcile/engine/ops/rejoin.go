package ops

import (
	"cmp"
	"fmt"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/converge"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

const stepRejoin = "rejoin"

func refuseRejoin(s Situation) (refuse, wait diag.Message) {
	m, _, refuse := s.etcdTarget()
	if refuse != diag.None {
		return refuse, diag.None
	}
	doubt := core.BootEntryDoubt(s.In, m.Metadata.Name, s.Next.Machines[m.Metadata.Name], s.In.Seen[m.Metadata.Name])
	if doubt != diag.None && NeedsWorkingDefault(s.Spec.Node) {
		return diag.Newf("a rejoin reboots %s, but %s", m.Metadata.Name, doubt), diag.None
	}
	if wait = converge.RejoinWaits(s.Decision, m.Metadata.Name); wait != diag.None {
		return s.waitWithDeadline(wait)
	}
	return converge.RefuseRejoin(s.Decision, m.Metadata.Name), diag.None
}

// nextRejoin drains the machine, removes its member if that is corrupt or failing, wipes its data once, and
// waits for the new member. Talos joins by itself when it finds no data.
func nextRejoin(s Situation) move {
	name := s.Spec.Node.MachineRef.Name
	if s.sent(core.ActReset) > 0 {
		return s.finishRejoin(name)
	}
	step := steps.Disrupt(s.Decision, s.disruption(refuseRejoin), steps.StageCheck)
	s.report(name, "Operating", diag.Newf("preparing %s to rejoin etcd (operation %s)", name, s.Op.Name))
	if step.Stage != steps.StageCall {
		return s.prepare(step)
	}
	seen, _ := s.In.Observed(name)
	if member, listed := s.Etcd.Member[name]; listed {
		leave, _ := s.leave(removed{name: name, controlPlane: true, listed: true, member: member, answers: true, seen: seen})
		return leave
	}
	s.Op.BootID = seen.BootID
	return move{Step: stepRejoin, act: converge.WipeAction(name, seen, fmt.Sprintf("wiping the old etcd data of %s for operation %s", name, s.Op.Name))}
}

func (s Situation) finishRejoin(name string) move {
	step := steps.Disrupt(s.Decision, s.disruption(refuseRejoin), steps.StageReturn)
	state := cmp.Or(step.Wait, diag.New("it is back"))
	s.report(name, "Operating", diag.Newf("%s is rejoining etcd (operation %s): %s", name, s.Op.Name, state))
	switch {
	case step.Stage == steps.StageDone:
		return move{Step: stepRejoin, Done: s.rejoined(name)}
	case !step.NeedKubernetes && s.overdue(s.In.Timing.Return):
		return s.fail(name, diag.Newf("%s has not rejoined etcd within %s: %s; it is not wiped again; %s completes once it has joined",
			name, s.In.Timing.Return, state, s.Op.Name).
			With(core.Logs(name, "etcd").As("read its log").Then(remedy.Do("repair it")), remedy.Cancel))
	}
	return move{Step: stepRejoin, act: step.Act, Wait: step.Wait}
}

// lateRejoin completes a paused operation once its machine has joined.
func lateRejoin(s Situation) diag.Message {
	if s.sent(core.ActReset) == 0 || steps.Disrupt(s.Decision, s.disruption(refuseRejoin), steps.StageReturn).Stage != steps.StageDone {
		return diag.None
	}
	return s.rejoined(s.Spec.Node.MachineRef.Name)
}

func (s Situation) rejoined(name string) diag.Message {
	return diag.Newf("%s joined etcd as member %s; %s%s%s", name, core.HexID(s.Etcd.Member[name].ID), core.CountMembers(s.Etcd),
		steps.DrainNote(s.Op.Evacuation), s.alarmNote())
}

// resolveRejoin uses the evidence of the automatic repair, and pauses where that would wait.
func resolveRejoin(s Situation, intent clusterstate.Intent) steps.Outcome {
	outcome := converge.ResolveRepair(s.Decision, intent)
	if seen, _ := s.In.Observed(intent.Machine); outcome.Result != steps.ResolveWait && outcome.Result != steps.ResolveDone && seen.Etcd.Data != fact.No {
		outcome.Failure = diag.Newf("the wipe of %s is not confirmed: %s; this operation does not wipe it again; "+
			"it completes if the machine joins", intent.Machine, outcome.Message).
			With(remedy.Cancel.Then(remedy.Run("ichor etcd rejoin %s", intent.Machine).As("sign a new one")).When("if it does not"))
	}
	return outcome
}
