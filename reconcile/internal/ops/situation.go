package ops

import (
	"fmt"
	"strings"
	"time"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// sent says how many calls of a kind were begun for the operation, those left aside that proved to have begun nothing.
func (s Situation) sent(kind core.ActionKind) int { return s.Op.Sent[string(kind)] }

// enoughRequests is how often a call that may be repeated without harm is made before its repeating is slowed down, and may be given up.
const enoughRequests = 3

// Repeated is the rule for such a call. The other side refuses it for seconds or minutes while the time isn't right (etcd: "unhealthy cluster"
// until each member was connected for 5 s), and a process that dies over it has used up a request that nobody got. So the number of requests
// alone says nothing: it is over only when there were enough of them and its step is older than the limit. From the third on there is a
// pause, a 40th of the limit longer each time. due is how old the step must be for the next one.
func Repeated(asked int, since, limit time.Duration) (due time.Duration, over bool) {
	if asked < enoughRequests {
		return 0, false
	}
	pauses := asked - enoughRequests + 1
	return limit / 40 * time.Duration(pauses*(pauses+1)/2), since >= limit
}

// Since is for how long the operation has been at its step.
func (s Situation) Since() time.Duration {
	if s.Op.StepSince.IsZero() {
		return 0
	}
	return s.In.Elapsed(core.StepMoment(s.Op), s.Op.StepSince)
}

// report is the verdict on a machine that an operation is about.
func (s Situation) report(machine, reason, message string) {
	s.Verdicts[machine] = core.Verdict{Reason: reason, Message: message}
}

// target finds the machine that an operation names. It is refused where the name and the UUID that were signed are not one machine in
// Git, and where that machine is not Ichor's to change.
func (s Situation) target(ref schema.MachineRef) (m *schema.TalosMachine, refuse string) {
	if m, refuse = s.named(ref); refuse != "" {
		return nil, refuse
	}
	if v := s.Excluded(m); !v.None() {
		return nil, v.Message
	}
	return m, ""
}

func (s Situation) named(ref schema.MachineRef) (m *schema.TalosMachine, refuse string) {
	m = s.In.Cluster.Machine(ref.Name)
	switch {
	case m == nil:
		return nil, fmt.Sprintf("%s is not in Git (commit %.12s)", ref.Name, s.In.Cluster.Commit)
	case !strings.EqualFold(m.Spec.UUID, ref.UUID):
		return nil, fmt.Sprintf("what was signed is about the machine %s with the UUID %s, and Git declares %s: it is another machine; sign anew for the one that is meant",
			ref.Name, ref.UUID, m.Spec.UUID)
	}
	return m, ""
}

// stepUncordon is where a cordon that was made for an operation is lifted before the operation pauses.
const stepUncordon = "lift the cordon"

// fail ends an operation in a pause, its reason being why. What it did for its own sake is taken back first: a machine that was
// cordoned for it takes pods again.
func (s Situation) fail(machine, why string) move {
	s.Op.FailureReason = why
	return s.failing(machine)
}

// failing goes on with a failure that is on its way to its pause. FailureReason stands in an operation that still runs while what is
// taken back is not.
func (s Situation) failing(machine string) move {
	e := s.Op.Evacuation
	step := "" // nothing to take back: it stays at the step that failed
	if e != nil {
		step = stepUncordon
	}
	back := steps.Uncordon(s.In, machine, e)
	late := s.Op.Step == stepUncordon && s.Since() >= s.In.Timing.Patience
	switch {
	case back.NeedKubernetes:
		return move{Step: step, needKubernetes: true}
	case back.Act != nil && !late:
		return move{Step: step, act: back.Act}
	case back.Wait != "" && !late:
		return move{Step: step, Wait: back.Wait}
	case !back.Done():
		return move{Step: step, Pause: fmt.Sprintf("%s; its cordon could not be lifted: kubectl uncordon %s", s.Op.FailureReason, e.Node)}
	}
	for _, kind := range []core.ActionKind{core.ActRestartService, core.ActDefragment, core.ActForfeit, core.ActRemoveMember, core.ActDeleteNode} {
		delete(s.Op.Sent, string(kind)) // these may be asked for again once somebody has looked
	}
	s.Op.Answer = ""
	if e != nil && s.sent(core.ActReboot)+s.sent(core.ActShutdown)+s.sent(core.ActResetMachine) == 0 {
		s.Op.Evacuation = nil // who resumes it begins with an empty hand
	}
	return move{Step: step, Pause: s.Op.FailureReason}
}

// cordonOwner is what stands in the annotation of a cordon that is made for an operation.
func cordonOwner(op *statefile.OperationState) string { return "operation/" + op.Name }
