package core

import (
	"time"

	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Format version 1 stores these facts only in conditions. Decisions read them here, or in the
// recorded.go of the one package that needs them.

// The reasons of Ready conditions that are also records. The values are stored.
const (
	ReasonEtcdSplit        = "EtcdSplit"
	ReasonManagedElsewhere = "ManagedElsewhere"
	ReasonAdopting         = "Adopting"
)

// MemberWasRemoved reports whether a machine's member was seen to leave an etcd that kept running.
func MemberWasRemoved(m *clusterstate.MachineState) bool {
	return FindCondition(m, ConditionMemberRemoved) != nil
}

// WasSplit reports whether the last finished decision found more than one etcd cluster.
func WasSplit(s *clusterstate.State) bool { return s.Ready.Reason == ReasonEtcdSplit }

// WasReady reports whether the last finished decision found the cluster Ready.
func WasReady(s *clusterstate.State) bool { return s.Ready.Status }

// WasManagedElsewhere reports whether the last finished decision found another Ichor's mark on a machine.
func WasManagedElsewhere(m *clusterstate.MachineState) bool {
	return m.Ready.Reason == ReasonManagedElsewhere
}

// AwaitedAdoption reports whether the last finished decision found that someone else had configured a machine.
func AwaitedAdoption(m *clusterstate.MachineState) bool {
	return m.Ready.Reason == ReasonAdopting
}

// wentDownAfter reports whether a machine has an unplanned outage that began after a time.
func wentDownAfter(m *clusterstate.MachineState, t time.Time) bool {
	down := FindCondition(m, ConditionDown)
	return down != nil && down.Since.After(t)
}

// ObserveElsewhere are the remedies for a machine of another instance in observe mode, which refuses an adoption.
var ObserveElsewhere = []remedy.Remedy{
	remedy.UseOtherState,
	remedy.Do("stop that instance").Then(remedy.Edit("remove spec.mode")).Then(remedy.Run("ichor cluster adopt CLUSTER")).When("to take the cluster over"),
}
