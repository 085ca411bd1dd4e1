package steps

import (
	"ichor.maesh.dev/internal/remedy"
	"ichor.maesh.dev/talos"
)

// RebuildRemedy returns the commands that start an empty etcd, for a cluster whose members have all lost their data.
func RebuildRemedy(d *Decision) remedy.Remedy {
	if len(d.Wanted) == 0 || d.In.Observes() {
		return remedy.Remedy{}
	}
	var approvals remedy.Remedy
	for _, name := range d.Wanted {
		seen, _ := d.In.Observed(name)
		if seen.Mode == talos.ModeMaintenance {
			approvals = approvals.Then(Approve(name))
		}
	}
	return approvals.Then(remedy.Run("ichor cluster bootstrap %s", d.Wanted[0])).When("to start again with an empty cluster")
}
