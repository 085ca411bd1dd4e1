package steps

import (
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

// RebuildRemedy returns the commands that start an empty etcd, if every control plane is seen to have
// no data. A CA rotation needs etcd to finish, so it leaves only a restore.
func RebuildRemedy(d *Decision) remedy.Remedy {
	if !AllSeenEmpty(d) || d.In.Observes() || d.Next.Rotation != nil {
		return remedy.Remedy{}
	}
	var first remedy.Remedy
	shutdown := core.FindOperation(d.Next, func(op *clusterstate.OperationState) bool { return op.Shutdown != nil })
	if shutdown != nil {
		first = remedy.Run("ichor operation cancel %s", shutdown.Name)
	}
	for _, name := range d.Wanted {
		seen, _ := d.In.Observed(name)
		if seen.Mode == talos.ModeMaintenance {
			first = first.Then(Approve(name))
		}
	}
	return first.Then(remedy.Run("ichor cluster bootstrap %s", d.Wanted[0])).When("to start again with an empty cluster")
}

// AllSeenEmpty reports whether there are control planes, and each shows that it has no etcd data.
func AllSeenEmpty(d *Decision) bool {
	for _, name := range d.Wanted {
		seen, _ := d.In.Observed(name)
		if !core.LostEtcdData(d.Next, name, seen) {
			return false
		}
	}
	return len(d.Wanted) > 0
}
