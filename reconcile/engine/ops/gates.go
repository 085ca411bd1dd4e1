package ops

import (
	"ichor.maesh.dev/internal/text/duration"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/trial"
	"ichor.maesh.dev/reconcile/healthgate"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// stepGates is the wait for the health gates. In it, an operation does not hold the cluster lock,
// so it holds up nothing and can be cancelled.
const stepGates = "gates"

func atGates(op *clusterstate.OperationState) bool {
	return op.Phase == clusterstate.OperationRunning && op.Step == stepGates
}

// gateRequest describes a node operation to the health gates.
func (s Situation) gateRequest() steps.GateRequest {
	r := steps.GateRequest{Operation: s.Op.Digest, Skip: s.Spec.Node.SkipGates, SkipDrain: s.Spec.Node.SkipDrain}
	switch s.Spec.Node.Action {
	case schema.ActionShutdown:
		r.Purpose = steps.ForShutdown
	case schema.ActionRemove:
		r.Purpose = steps.ForRemoval
	case schema.ActionEtcdRejoin:
		r.Purpose = steps.ForWipe
	}
	return r
}

// gates describes the health gates and storage checks before a drain.
func (d *description) gates(name string) {
	spec, removal := d.cluster.Object.Spec.Rollout, d.spec.Node.Action == schema.ActionRemove
	accepts := d.spec.Node.SkipGates && d.spec.Node.Action == schema.ActionReboot
	if accepts && d.state != nil && trial.Acceptable(d.state, name) {
		d.warn("the workloads of %s are accepted as they are, and the change continues to the next machine", name)
	}
	if d.spec.Node.SkipGates && !healthgate.HasStorage(spec) && !healthgate.Ungated(d.cluster.Object) {
		d.warn("if the cluster runs Longhorn or Ceph, Ichor does not wait for it, and moves no replicas")
	}
	names := healthgate.Names(spec)
	if names == "" {
		return
	}
	if d.spec.Node.SkipGates {
		d.warn("these health gates are skipped, and no storage replicas are moved: %s", names)
		return
	}
	d.step("it waits for the health gates (%s), and pauses if one times out", names)
	if healthgate.Evicts(spec, removal) {
		d.step("Longhorn moves its replicas off %s, within %s", name, duration.Format(spec.Storage.Limit()))
	} else if d.spec.Node.Action == schema.ActionEtcdRejoin && healthgate.Evicts(spec, true) {
		d.step("if the wipe would erase a volume's last replica, Longhorn first moves it off %s, within %s", name, duration.Format(spec.Storage.Limit()))
	}
	if removal && spec.Storage != nil && spec.Storage.RookCeph != nil {
		d.warn("the removal pauses if %s has Ceph OSDs; remove them with Rook first", name)
	}
}
