package ops

import (
	"slices"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// stepOtherState records that the operator has been asked whose data an interrupted restore would erase.
const stepOtherState = "checking for another state"

func hasEntered(op *clusterstate.OperationState, step string) bool {
	return slices.ContainsFunc(op.Steps, func(s clusterstate.OperationStep) bool { return s.Name == step })
}

// pauseIfOvertaken pauses an interrupted restore once if a control plane with data carries another
// state's ID. That state may have repaired or rebuilt the cluster, and no observation rules it out.
func (s Situation) pauseIfOvertaken() move {
	interrupted := s.Op.StartedAt.Before(s.Next.Writer.Since)
	if !interrupted || hasEntered(s.Op, stepOtherState) || s.Op.Cancelling {
		return move{}
	}
	for _, name := range s.Wanted {
		seen, _ := s.In.Observed(name)
		if seen.Etcd.Data == fact.Yes && NamesAnotherState(s.Decision, s.In.Cluster.Machine(name)) {
			why := diag.Newf("this restore was interrupted, and %s names another Ichor instance (state ID %s), which may have changed its etcd data since",
				name, seen.Config.Owner)
			return move{Step: stepOtherState, Pause: why.With(
				remedy.Cancel.When("if that instance has repaired the cluster"),
				remedy.Resume.When("if the data may be erased"),
			)}
		}
	}
	return move{}
}

// NamesAnotherState reports whether a machine of the cluster carries another state's ID. That is also
// so just after an adoption, when the other state still takes the machine for its own.
func NamesAnotherState(d *steps.Decision, m *schema.TalosMachine) bool {
	name := m.Metadata.Name
	if !m.Spec.Approved || d.In.Record(name).Removed {
		return false
	}
	seen, _ := d.In.Observed(name)
	return seen.Config.Owner != "" && seen.Config.Owner != d.In.Mark
}
