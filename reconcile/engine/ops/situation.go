package ops

import (
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// sent counts the operation's calls of a kind, excluding those that were refused.
func (s Situation) sent(kind core.ActionKind) int { return s.Op.Sent[string(kind)] }

// endedBoot reports whether an operation has sent the call that its drain prepared.
func endedBoot(op *clusterstate.OperationState) bool {
	return slices.ContainsFunc(core.EndsBoot, func(kind core.ActionKind) bool { return op.Sent[string(kind)] > 0 })
}

// enoughRequests is the number of attempts before a repeatable call backs off and may time out.
const enoughRequests = 3

// Repeated returns the step age at which a repeatable call is next due, and whether to give up.
// Giving up takes both enoughRequests and limit, because refusals can be temporary (etcd reports
// "unhealthy cluster" until all members are connected for 5 s) and a crash can waste an attempt.
// After enoughRequests, the delay grows by limit/40 per attempt.
func Repeated(asked int, since, limit time.Duration) (due time.Duration, over bool) {
	if asked < enoughRequests {
		return 0, false
	}
	pauses := asked - enoughRequests + 1
	return limit / 40 * time.Duration(pauses*(pauses+1)/2), since >= limit
}

// Since returns the time spent in the current step.
func (s Situation) Since() time.Duration {
	if s.Op.StepSince.IsZero() {
		return 0
	}
	return s.In.Elapsed(s.Op.StepSince)
}

// timedOut records the limit of the current step, and reports whether the step has reached it.
func (s Situation) timedOut(limit time.Duration) bool {
	return s.In.AwaitStep(s.Op.Target, s.Op.StepSince, limit).Expired()
}

// overdue is timedOut for a step that waits until the operation's machine is healthy.
func (s Situation) overdue(limit time.Duration) bool {
	return s.timedOut(limit) && !s.In.Stabilizing(s.Op.Target)
}

func (s Situation) report(machine, reason string, message diag.Message) {
	s.Verdicts[machine] = core.Verdict{Reason: reason, Message: message}
}

// Target returns the machine in Git with the signed name and UUID, unless it is excluded.
func (s Situation) Target(ref schema.MachineRef) (m *schema.TalosMachine, refuse diag.Message) {
	if m, refuse = s.named(ref); refuse != diag.None {
		return nil, refuse
	}
	if v := s.Excluded(m); !v.None() {
		return nil, v.Message
	}
	return m, diag.None
}

func (s Situation) named(ref schema.MachineRef) (m *schema.TalosMachine, refuse diag.Message) {
	m = s.In.Cluster.Machine(ref.Name)
	switch {
	case m == nil:
		return nil, diag.Newf("%s is not in Git (commit %.12s)", ref.Name, s.In.Cluster.Commit)
	case !strings.EqualFold(m.Spec.UUID, ref.UUID):
		return nil, diag.Newf("the operation names %s with UUID %s, but Git declares %s", ref.Name, ref.UUID, m.Spec.UUID).
			With(remedy.Cancel.Then(remedy.Do("sign a new operation for the intended machine")))
	}
	return m, diag.None
}

// stepUncordon is the step that undoes an operation's cordon before it pauses.
const stepUncordon = "lift the cordon"

// fail pauses the operation, after undoing its cordon of the machine.
func (s Situation) fail(machine string, why diag.Message) move {
	s.Op.Failure = why
	return s.failing(machine)
}

// failing continues fail. The operation keeps running, with FailureReason set, while it uncordons.
func (s Situation) failing(machine string) move {
	e := s.Op.Evacuation
	step := "" // With no cordon to undo, stay at the failed step.
	if e != nil {
		step = stepUncordon
	}
	back := steps.Uncordon(s.In, machine, e)
	late := s.Op.Step == stepUncordon && s.overdue(s.In.Timing.Patience)
	switch {
	case back.NeedKubernetes:
		return move{Step: step, needKubernetes: true}
	case back.Act != nil && !late:
		return move{Step: step, act: back.Act}
	case back.Wait != diag.None && !late:
		return move{Step: step, Wait: back.Wait}
	case !back.Done():
		return move{Step: step, Pause: diag.Newf("%s; it could not be uncordoned", s.Op.Failure).
			With(remedy.Run("kubectl uncordon %s", e.Node).When("in any case"))}
	}
	for _, kind := range []core.ActionKind{core.ActRestartService, core.ActDefragment, core.ActForfeit, core.ActDisarm, core.ActRemoveMember, core.ActDeleteNode} {
		delete(s.Op.Sent, string(kind)) // A resume may repeat these calls.
	}
	s.Op.Answer = diag.None
	if e != nil && !endedBoot(s.Op) {
		s.Op.Evacuation = nil // A resume starts a new drain.
	}
	return move{Step: step, Pause: s.Op.Failure}
}

// cordonOwner returns the annotation value that marks an operation's cordon.
func cordonOwner(op *clusterstate.OperationState) string { return "operation/" + op.Name }

// waitWithDeadline is the result of a check for something that may never happen. The wait becomes a
// refusal once the operation is Timing.Return old. That only pauses it, so the wall clock is enough.
func (s Situation) waitWithDeadline(why diag.Message) (refuse, wait diag.Message) {
	if s.Op.AcceptedAt.IsZero() || OperationTime(s.Decision).Sub(s.Op.AcceptedAt) < s.In.Timing.Return {
		return diag.None, why
	}
	return why, diag.None
}
