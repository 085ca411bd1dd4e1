package opplan

import (
	"cmp"
	"slices"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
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
	if d.state == nil || d.state.Machines[name] == nil || readout.Of(d.state.Machines[name].Ready).Status {
		return ""
	}
	return readout.Of(d.state.Machines[name].Ready).Reason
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
	case core.IsClusterShutdown(op) && !ops.SentCalls(op) && ops.HasExpired(op, d.spec.CreatedAt):
		d.refuse(diag.Newf("%s cannot be resumed: %s", op.Name, ops.ExpiredShutdown(op)).With(core.Cancel(op)))
	case op.Pause != resume.Pause:
		d.refuse(diag.Newf("%s is at pause %d, but this resume is for pause %d", op.Name, op.Pause, resume.Pause).
			With(remedy.Do("check why it paused").Then(core.Resume(op))))
	default:
		d.step("%s (%s) resumes at %s, after pause %d", op.Name, ops.About(op), ops.StepOf(op), op.Pause)
		d.warn("reason for the pause: %s", cmp.Or(op.Failure, diag.New("no reason given")))
		if why, _ := ops.WaitsFor(d.state, op); why != diag.None && activity.Disruptive(op) {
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
		effect, refusal := ops.Cancellation(d.state, op)
		switch {
		case refusal == "":
			d.step("%s", effect)
		case ops.MayNotPause(op) == nil:
			d.refuse(diag.New(refusal).With(remedy.Run("ichor operation pause %s", op.Name).As("first pause it")))
		default:
			d.block("%s", refusal)
		}
	}
}

func (d *description) pause(pause schema.PauseOperation) {
	switch op := d.named; {
	case d.state != nil && (op == nil || op.Name != pause.Operation):
		d.refuse(diag.Newf("the state has no accepted operation %s with that digest", pause.Operation).
			With(remedy.Run("ichor operation list")))
	case op != nil && ops.MayNotPause(op) != nil:
		d.block("%s", ops.MayNotPause(op).Message)
	default:
		d.step("%s stops at its next safe step, and waits for a signed resume or cancel", pause.Operation)
		d.step("a Node that it has cordoned is uncordoned")
		d.warn("a change in progress, such as a reboot, finishes first; if it was the last, the operation completes")
	}
}

// supersedes adds a step and returns true if the described operation would end the work that holds it.
func (d *description) supersedes() bool {
	node := d.spec.Node
	if node == nil || !slices.Contains(ops.RepairActions, node.Action) || !core.RecordedDown(d.state, node.MachineRef.Name) {
		return false
	}
	name, work := node.MachineRef.Name, activity.Work(ops.KindName(d.spec))
	c := activity.Check(d.state, activity.Holds, work, nil)
	if c.Why == diag.None {
		c = activity.Check(d.state, activity.Queues, work, nil)
	}
	switch f := d.state.FlightOf(name); {
	case ops.Superseded(d.state, c.Operation, &clusterstate.OperationState{Action: node.Action, Target: name, Override: d.spec.NeedsOverride()}):
		d.step("operation %s, which waits for %s, is cancelled", c.Operation.Name, c.Operation.Target)
	case c.Why == diag.None || c.Operation != nil || d.state.Rotation != nil:
		return false
	case f.Node != nil || f.Component != nil:
		d.step("the upgrade stops waiting for %s", name)
	case f.Rollout != nil:
		d.step("the rollout stops waiting for %s", name)
	default:
		return false
	}
	return true
}
