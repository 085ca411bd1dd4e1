package core

import (
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Marked reports whether an ownership mark lets this Ichor manage a machine: it is empty, this
// state's, or the previous owner's between a signed adopt and the next config change.
func Marked(in *Input, memory *clusterstate.MachineState, owner string) bool {
	adopted := memory != nil && owner == memory.TakenFrom
	return owner == "" || owner == in.Mark || adopted
}

// AdoptFirst returns the remedies for an operation on a machine that this state does not manage.
func AdoptFirst(memory *clusterstate.MachineState, name string) []remedy.Remedy {
	adopt := remedy.Run("ichor node adopt %s", name).As("adopt it first")
	if memory != nil && memory.Standing == clusterstate.StandingManagedElsewhere {
		return []remedy.Remedy{remedy.UseOtherState, adopt}
	}
	return []remedy.Remedy{adopt}
}

// ObserveElsewhere are the remedies for a machine of another instance in observe mode, which refuses an adoption.
var ObserveElsewhere = []remedy.Remedy{
	remedy.UseOtherState,
	remedy.Do("stop that instance").Then(remedy.Edit("remove spec.mode")).Then(remedy.Run("ichor cluster adopt CLUSTER")).When("to take the cluster over"),
}
