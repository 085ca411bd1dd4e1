package verdicts

import (
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/admit"
	"ichor.maesh.dev/reconcile/engine/converge"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/trial"
	"ichor.maesh.dev/reconcile/engine/upgrade"
	"ichor.maesh.dev/reconcile/report/opplan"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
)

// settleRemedies tests the remedies in the status against the checks that their operations must pass.
// It needs the finished status, because plans are made from that.
func settleRemedies(d *steps.Decision) {
	check := remedyCheck{Decision: d, removable: map[string]bool{}}
	d.Next.Ready = clusterstate.NewReadiness(check.settle(readout.Of(d.Next.Ready)))
	for _, memory := range d.Next.Machines {
		memory.Ready = clusterstate.NewReadiness(check.settle(readout.Of(memory.Ready)))
		for _, c := range readout.All(memory.Conditions) {
			memory.Conditions.Set(check.settle(c))
		}
	}
}

type remedyCheck struct {
	*steps.Decision
	// removable caches mayRemove, because many machines can wait for the same one.
	removable map[string]bool
}

func (d remedyCheck) settle(c clusterstate.Condition) clusterstate.Condition {
	c.Message = c.Message.WithCause(Stable(display.Cause(c.Message))).Map(d.feasible)
	return c
}

// feasible returns a remedy with what its last step needs in order to run, or none if that cannot run.
func (d remedyCheck) feasible(r remedy.Remedy) remedy.Remedy {
	last := r.Steps[len(r.Steps)-1]
	if !last.Runs("ichor", "node") {
		return r
	}
	action := last.Command[2]
	m := d.In.Cluster.Machine(last.Command[3])
	if m == nil {
		return r
	}
	// A restore admits no other operation. A remedy with earlier steps may end it first.
	if len(r.Steps) == 1 && r.Signs() && core.Restoring(d.Next) != nil {
		return remedy.Remedy{}
	}
	r.Steps = withUnpause(r.Steps, m)
	if awaits := d.gateOf(m.Metadata.Name, action, last.Command); awaits != "" {
		r.Awaits = awaits
		return r
	}
	switch action {
	case schema.ActionReboot, schema.ActionUpgrade:
		return d.readyToReboot(r, m, action, slices.Contains(last.Command, "--skip-drain"))
	case schema.ActionRemove:
		if remedy.Same(r, core.RemoveGone(m.Metadata.Name)) && !d.mayRemove(m) {
			return remedy.Remedy{}
		}
	}
	return r
}

// withUnpause ends the pause of a machine before the last step, if that signs an operation on it. The
// steps may be from an earlier decision.
func withUnpause(steps []remedy.Step, m *schema.TalosMachine) []remedy.Step {
	unpause := core.Unpause.Steps[0]
	steps = xslices.Filter(steps, func(s remedy.Step) bool { return s.Text != unpause.Text })
	last := len(steps) - 1
	_, paused := core.Paused(m.Metadata)
	if !paused || !steps[last].Signs() {
		return steps
	}
	return slices.Insert(steps, last, unpause)
}

// gateOf returns the end of a soak or of a hold that would pause a command's operation, or "".
func (d remedyCheck) gateOf(name, action string, command []string) string {
	signed := &schema.NodeOperation{
		SkipGates:      slices.Contains(command, "--skip-gates"),
		AllowDowngrade: slices.Contains(command, "--allow-downgrade"),
	}
	request := admit.Request{Machine: name, Signed: signed}
	switch {
	case action == schema.ActionUpgrade && upgrade.NeedsImageFirst(d.Decision, name) && admit.SharedWait(d.Decision, name) != diag.None:
		return "the change has succeeded in " + d.In.Cluster.Object.Spec.Rollout.After.Cluster
	case signed.SkipGates:
		return ""
	case action == schema.ActionUpgrade && upgrade.AwaitsSoak(d.Decision, name):
		return "the version has soaked in " + d.In.Cluster.Object.Spec.Rollout.After.Cluster
	case action == schema.ActionUpgrade:
		request.Step = admit.DrainedForTalos
	case action == schema.ActionReboot && steps.HasStaged(d.In.Seen[name]):
		request.Step = admit.DrainedForConfig
	default:
		return ""
	}
	if v := admit.Decide(d.Decision, request); v.Outcome == admit.Stop && v.Reason == admit.WorkloadsWorse {
		return "the workloads have recovered"
	}
	return ""
}

func (d remedyCheck) readyToReboot(r remedy.Remedy, m *schema.TalosMachine, action string, skipsDrain bool) remedy.Remedy {
	name := m.Metadata.Name
	configSettled := !steps.HasStaged(d.In.Seen[name]) || upgrade.StagedForInstall(d.Decision, name)
	configWaitsForIt := core.BootEntryInDoubt(d.Next.Machines[name], d.In.Seen[name])
	if action == schema.ActionUpgrade && !configSettled && !configWaitsForIt {
		r.Awaits = "its config change has finished"
		return r
	}
	if action == schema.ActionReboot && !skipsDrain && d.RepairMustSkipDrain(name) {
		return r.Flag("--skip-drain")
	}
	refusal, _ := admit.Check(d.Decision, admit.Request{Step: admit.RequestedReboot, Machine: name}).Split()
	if refusal == diag.None {
		return r
	}
	if core.IsControlPlane(m) {
		if other := d.otherMemberDown(name); other != "" {
			r.Awaits = "etcd on " + other + " is healthy"
		}
		return r
	}
	if refusal != d.CheckCapacity(name, schema.ActionReboot, skipsDrain) {
		return r
	}
	// The drain is skipped only if Git declares no room. Otherwise, waiting for the other machines is better.
	if steps.PodsCanMoveAsDeclared(d.In.Cluster, d.Next, name) {
		r.Awaits = "another machine can take its pods"
		return r
	}
	return r.Flag("--skip-drain")
}

// otherMemberDown returns another control plane that is not a healthy member of etcd, or "".
func (d remedyCheck) otherMemberDown(name string) string {
	if other := d.Etcd.Unavailable(name); other != "" || !d.Etcd.Known {
		return other
	}
	return xslices.First(d.Wanted, func(other string) bool { return other != name && !d.Etcd.Joined[other] })
}

func (d remedyCheck) mayRemove(m *schema.TalosMachine) bool {
	name := m.Metadata.Name
	if _, known := d.removable[name]; !known {
		d.removable[name] = !removalBlocked(d.Decision, m)
	}
	return d.removable[name]
}

func removalBlocked(d *steps.Decision, m *schema.TalosMachine) bool {
	name := m.Metadata.Name
	switch {
	case d.Cluster.Reason == "Paused", d.In.Observes(), recordedFault(d.Next, core.ConditionNoQuorum) != nil:
		return true
	case activity.Exclusive(d.Next) != nil, isBeingRemoved(d.Next, name):
		return true
	case core.NodeIsReady(d.In, name):
		return true // It runs, and only its Talos API is unreachable.
	case core.Trying(d.Next, name):
		return true // The change may have cut it off, and Talos rolls that back.
	}
	return core.IsControlPlane(m) && opplan.Refuses(d.In.Cluster, d.Next, d.In.Now,
		schema.NodeOperation{MachineRef: schema.MachineRef{Name: name, UUID: m.Spec.UUID}, Action: schema.ActionRemove, Gone: true, Confirm: name})
}

// isBeingRemoved reports whether a machine's removal is under way, or waits for its turn.
func isBeingRemoved(s *clusterstate.State, name string) bool {
	return core.FindOperation(s, func(op *clusterstate.OperationState) bool {
		advances := op.Phase == clusterstate.OperationRunning || op.Phase == clusterstate.OperationPending
		return advances && op.Action == schema.ActionRemove && op.Target == name
	}) != nil
}

// withRejoin puts the repair of a damaged etcd member before the remedies of a change that waits for its machine.
func withRejoin(d *steps.Decision, name string, v core.Verdict) core.Verdict {
	waits := v.Reason == "ChangePending" || v.Reason == "RebootRequired"
	if waits && d.Etcd.IsVoter(name) && core.EtcdFails(d.In.Seen[name]) {
		v.Message = diag.New(display.Cause(v.Message)).With(converge.RejoinRemedy(d, name)).With(v.Message.Remedies()...)
	}
	return v
}

// configRemedy is for a failing machine whose config may be the cause, although no rollout has stopped at it.
// Otherwise it returns the zero Remedy.
func configRemedy(d *steps.Decision, name, status string) remedy.Remedy {
	memory := d.Next.Machines[name]
	hasNeverWorked := memory.ConfigSentTo != "" && memory.LastReconciled.IsZero()
	switch {
	case hasNeverWorked && status != "Paused" && reason.Status.Of(status).Is(reason.NeedsOperator):
		return remedy.Remedy{} // The cause is known, and has its own remedy.
	case hasNeverWorked && core.FailingFor(d.In, d.Next, name, d.In.Timing.ComeBack):
		return d.Reaching(name, remedy.Edit("correct its patches").When("if its first config keeps it from starting"))
	case core.FailingFor(d.In, d.Next, name, 0):
		return trial.UndoChange(d, name)
	}
	return remedy.Remedy{}
}
