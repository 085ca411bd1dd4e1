package ops

import (
	"cmp"
	"strings"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// onNode adds the checks that all node actions share to a description. The machine is nil if Git
// no longer declares it.
func onNode(describe func(*description, *schema.TalosMachine, schema.NodeOperation)) func(*description) {
	return func(d *description) {
		node := *d.spec.Node
		m := d.target(node.MachineRef)
		describe(d, m, node)
		d.endpoint(node)
		d.rehearse(m)
	}
}

// lastSeen returns the recorded reason why a machine was not Ready, or "".
func (d *description) lastSeen(name string) string {
	if d.state == nil || d.state.Machines[name] == nil || d.state.Machines[name].Ready.Status {
		return ""
	}
	return d.state.Machines[name].Ready.Reason
}

// operationNamed returns the operation that a pause, resume or cancel names, or nil.
func (d *description) operationNamed() *clusterstate.OperationState {
	_, digest := d.spec.Controlled()
	if d.state == nil || digest == "" {
		return nil
	}
	return core.AcceptedOperation(d.state, digest)
}

func (d *description) resume(resume schema.ResumeOperation) {
	op := d.named
	switch {
	case d.state == nil:
		d.step("%s resumes where it paused", resume.Operation)
	case op == nil || op.Name != resume.Operation:
		d.refuse(diag.Newf("the state has no accepted operation %s with that digest", resume.Operation).
			With(remedy.Run("ichor operation list")))
	case op.Phase != clusterstate.OperationPaused:
		d.block("%s is %s; only a paused operation can be resumed", op.Name, op.Phase)
	case core.IsClusterShutdown(op) && !sentCalls(op) && hasExpired(op, d.spec.CreatedAt):
		d.refuse(diag.Newf("%s cannot be resumed: %s", op.Name, expiredShutdown(op)).With(core.Cancel(op)))
	case op.Pause != resume.Pause:
		d.refuse(diag.Newf("%s is at pause %d, but this resume is for pause %d", op.Name, op.Pause, resume.Pause).
			With(remedy.Do("check why it paused").Then(core.Resume(op))))
	default:
		d.step("%s (%s) resumes at %s, after pause %d", op.Name, about(op), stepOf(op), op.Pause)
		d.warn("reason for the pause: %s", cmp.Or(op.Failure(), diag.New("no reason given")))
		if why, _ := waitsFor(d.state, op); why != diag.None && activity.Disruptive(op) {
			d.warn("it is queued, and does not resume yet: %s", why)
		}
	}
}

func (d *description) cancel(cancel schema.CancelOperation) {
	op := d.named
	switch {
	case d.state == nil:
		d.step("%s is cancelled", cancel.Operation)
	case core.FindOperation(d.state, func(o *clusterstate.OperationState) bool {
		return o.Digest == cancel.Digest || o.Name == cancel.Operation
	}) == nil:
		d.step("%s is cancelled before it starts", cancel.Operation) // It has not been admitted yet.
	case op == nil || op.Name != cancel.Operation:
		d.refuse(diag.Newf("the state has no accepted operation %s with that digest", cancel.Operation).
			With(remedy.Run("ichor operation list")))
	case op.Phase.Over():
		d.block("%s is already %s", op.Name, op.Phase)
	default:
		effect, refusal := cancellation(d.state, op)
		switch {
		case refusal == "":
			d.step("%s", effect)
		case mayNotPause(op) == nil:
			d.refuse(diag.New(refusal).With(remedy.Run("ichor operation pause %s", op.Name).As("first pause it")))
		default:
			d.block("%s", refusal)
		}
	}
}

// about returns a summary such as "node reboot w-1".
func about(op *clusterstate.OperationState) string {
	return strings.Join(strings.Fields(op.Kind+" "+op.Action+" "+op.Target), " ")
}

func stepOf(op *clusterstate.OperationState) string {
	if op.Step == "" {
		return "the start"
	}
	return "step " + clusterstate.StepName(op.Step)
}
