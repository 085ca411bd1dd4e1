package forecast

import (
	"maps"
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

// ownOperations gives a forecast its own copy of the records that a run would add to.
func ownOperations(given *core.Operations) *core.Operations {
	if given == nil {
		return nil
	}
	own := *given
	own.Begun, own.Judged, own.Refused = map[string]string{}, map[string]bool{}, maps.Clone(given.Refused)
	return &own
}

// followOperations does a worker's bookkeeping for the operations of a plan, and completes those
// whose calls the model cannot follow. It reports whether any of them advanced.
func (f *forecaster) followOperations(plan *core.Plan) (advanced bool) {
	known := f.in.Operations
	if known == nil {
		return false
	}
	for _, digest := range plan.Judged {
		known.Judged[digest] = true
	}
	for _, b := range plan.Begin {
		known.Begun[b.Digest], advanced = b.Nonce, true
	}
	for _, op := range plan.Next.Operations {
		if op.Phase != clusterstate.OperationRunning || ops.AwaitsCancel(plan.Next, op) {
			continue
		}
		f.result.Started = xslices.AppendNew(f.result.Started, op.Digest)
		if ops.Modelled(op) {
			continue
		}
		if op.Action == schema.ActionRemove {
			f.world.remove(op.Target)
		}
		if op.Kind == string(schema.OperationCARotation) {
			f.in.NextBundle = core.NextBundle{} // The model's machines keep their CAs, and would show an unfinished rotation.
		}
		ops.AssumeCompleted(plan.Next, op)
		// The next decision starts from the new state. Only first configs do not wait for an operation.
		plan.Actions = slices.DeleteFunc(plan.Actions, func(a core.Action) bool { return a.Kind != core.ActFirstConfig })
		plan.Backups, advanced = nil, true
	}
	return advanced
}

// remove models a machine that has left the cluster.
func (w *clusterModel) remove(name string) {
	id := w.seen[name].Etcd.MemberID
	if memory := w.in.State.Machines[name]; id == 0 && memory != nil {
		id, _ = core.MemberKey(memory.MemberID)
	}
	w.members = slices.DeleteFunc(slices.Clone(w.members), func(m talos.EtcdMember) bool { return m.ID == id })
	w.seen[name] = core.Seen{}
	delete(w.cordons, name)
	w.spread()
}
