package ops

import (
	"cmp"
	"slices"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/admit"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Stored names of the steps that node operations share.
const (
	stepDrain = "evacuate"
	stepHeld  = "held up"
)

// disruption describes a node operation that takes its machine down.
func (s Situation) disruption(check func(Situation) (refuse, wait diag.Message)) steps.Disruption {
	node := s.Spec.Node
	x := steps.Disruption{
		Machine: node.MachineRef.Name, Owner: cordonOwner(s.Op), Record: &s.Op.Evacuation, Boot: s.Op.BootID,
		Check: func() (diag.Message, diag.Message) { return check(s) }, Drain: steps.Drain, Gates: s.gateRequest(),
	}
	if node.Action == schema.ActionReboot && steps.HasStaged(s.In.Seen[x.Machine]) {
		x.Admit = admit.WhileDrained(s.Decision, admit.Request{Step: admit.DrainedForConfig, Machine: x.Machine, Signed: node})
	}
	switch m := s.In.Cluster.Machine(x.Machine); {
	case node.SkipDrain:
		x.Drain = steps.WithoutDrain("the operation sets skipDrain")
	case s.Etcd.RunsStale(x.Machine):
		x.Drain = steps.WithoutDrain("either side of the split could have received the evictions")
	case node.Action == schema.ActionRemove:
		// A PodDisruptionBudget may guard the last replica on the disk that is wiped.
		x.Drain = steps.DrainNode
	case m != nil && core.NeedsRepair(s.In, s.Next, x.Machine):
		seen, _ := s.In.Observed(x.Machine)
		x.Drain = steps.DrainIfPossible(m, seen)
	}
	return x
}

// skipsDrain reports whether the machine goes down with its pods. A drain that its failure
// prevented stays skipped, even if the restart of its kubelet has repaired it since.
func (s Situation) skipsDrain() bool {
	return s.Spec.Node.SkipDrain || s.Op.Evacuation != nil && s.Op.Evacuation.Undrained != diag.None
}

// awaitWrites returns the wait of an operation whose drain cannot start while etcd refuses writes.
// It would stall with the lock, which the repair of etcd needs.
func (s Situation) awaitWrites(m *schema.TalosMachine) diag.Message {
	name := m.Metadata.Name
	if s.skipsDrain() || !s.untouched() || core.NeedsRepair(s.In, s.Next, name) {
		return diag.None
	}
	if core.IsControlPlane(m) && s.Spec.Node.Action != schema.ActionUpgrade || !steps.PodsCanMoveAsDeclared(s.In.Cluster, s.Next, name) {
		return diag.None // It goes down without a drain.
	}
	switch {
	case s.Etcd.ReadOnly():
		return s.writesRefused()
	case s.recoversFromAlarm():
		return diag.New("waiting for the control planes to recover from etcd's alarm")
	}
	return diag.None
}

// recoversFromAlarm reports whether a control plane is still unhealthy shortly after a disarm. An API
// server that started under the alarm runs only after its next restart.
func (s Situation) recoversFromAlarm() bool {
	disarmed := slices.ContainsFunc(s.Next.Operations, func(op *clusterstate.OperationState) bool {
		return op.Action == schema.ActionEtcdDisarm && op.Phase == clusterstate.OperationCompleted &&
			OperationTime(s.Decision).Sub(op.FinishedAt) < s.In.Timing.ComeBack
	})
	return disarmed && slices.ContainsFunc(s.Wanted, func(name string) bool { return core.Unhealthy(s.In, s.Next, name) != "" })
}

func (s Situation) writesRefused() diag.Message {
	return diag.Newf("waiting until Kubernetes accepts writes: %s", s.Etcd.DescribeAlarms()).With(core.SeeStatus)
}

// prepare returns the move for a stage before the call.
func (s Situation) prepare(step steps.Step) move {
	name, action := s.Spec.Node.MachineRef.Name, s.Spec.Node.Action
	switch {
	case step.Stage == steps.StageCheck:
		held, _ := s.held(name, step.Stuck, step.Wait)
		return held
	case step.Stage == steps.StageGates:
		return move{Step: stepGates, Wait: step.Wait, Pause: step.Stuck}
	case step.Stuck == diag.None:
		return move{Step: stepDrain, act: step.Act, Wait: step.Wait}
	case action == schema.ActionRemove:
		return s.fail(name, step.Stuck)
	}
	steps.RecordFailedDrain(s.Decision, name, s.Op.Evacuation, step.Stuck)
	if len(step.Stuck.Remedies()) == 0 {
		step.Stuck = step.Stuck.With(remedy.Do("let the pods be evicted"))
	}
	return s.fail(name, step.Stuck.With(steps.SkipDrainRemedy(core.SignAgain(*s.Spec.Node))))
}

// held tolerates a failing check for a while, so that one missed observation does not pause the
// operation. If nothing was changed yet, it waits without the lock, which its cause may need.
func (s Situation) held(machine string, why, wait diag.Message) (move, bool) {
	late := s.Op.Step == stepHeld && s.overdue(s.In.Timing.Patience)
	switch {
	case why == diag.None && wait == diag.None:
		return move{}, false
	case why == diag.None && s.untouched():
		return move{later: wait}, true
	case late:
		return s.fail(machine, cmp.Or(why, wait)), true
	}
	return move{Step: stepHeld, Wait: cmp.Or(why, wait)}, true
}

// untouched reports whether the operation has changed no machine and no Node.
func (s Situation) untouched() bool { return !SentCalls(s.Op) && s.Op.Evacuation == nil }
