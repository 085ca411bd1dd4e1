package trial

import (
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// UndoChange returns the remedy for a machine that fails with a config or image which has not passed the check,
// if no work is left to report that. A pause leaves a machine so. Otherwise it returns the zero Remedy.
func UndoChange(d *steps.Decision, name string) remedy.Remedy {
	t, m := d.Next.Trial, d.In.Cluster.Machine(name)
	if !HasReached(t, name) || m == nil || t.Machines[name].Phase == clusterstate.MachinePassed {
		return remedy.Remedy{}
	}
	if d.Next.FlightOf(name).Machine() != "" {
		return remedy.Remedy{}
	}
	if lacks(d, m, ConfigPart) { // The config in Git may be the repair, and only a pause can keep it back.
		return d.Reaching(name, remedy.Remedy{})
	}
	keepsConfig := sentPart(t, name, ConfigPart) != nil && !Reverts(d, name)
	image := sentPart(t, name, TalosPart)
	keepsImage := image != nil && !versionReverted(d, m, *image)
	if !keepsConfig && !keepsImage {
		return remedy.Remedy{}
	}
	return d.Reaching(name, remedy.Revert)
}
