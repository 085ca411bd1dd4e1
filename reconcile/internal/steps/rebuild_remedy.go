package steps

import (
	"ichor.maesh.dev/internal/remedy"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// RebuildRemedy returns the commands that start an empty etcd, if every control plane is seen to have
// no data. A CA rotation needs etcd to finish, so it leaves only a restore.
func RebuildRemedy(d *Decision) remedy.Remedy {
	if len(d.Wanted) == 0 || d.In.Observes() || d.Next.Rotation != nil {
		return remedy.Remedy{}
	}
	var first remedy.Remedy
	shutdown := core.FindOperation(d.Next, func(op *statefile.OperationState) bool { return op.Shutdown != nil })
	if shutdown != nil {
		first = remedy.Run("ichor operation cancel %s", shutdown.Name)
	}
	for _, name := range d.Wanted {
		seen, _ := d.In.Observed(name)
		if seen.Mode == talos.ModeMaintenance {
			first = first.Then(Approve(name))
		} else if seen.Etcd.Data != talos.No {
			return remedy.Remedy{}
		}
	}
	return first.Then(remedy.Run("ichor cluster bootstrap %s", d.Wanted[0])).When("to start again with an empty cluster")
}
