package runop

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/reconcile/report/opplan"
	"ichor.maesh.dev/reconcile/revisions"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/validate"
)

// ruleLocalData is the rule that warns of what a restore wipes.
const ruleLocalData = "restore-local-data"

// Plan describes what a draft would do and any objections from the state or the fleet's rules. The
// state is nil if it was not read, and known is nil except for a restore.
func Plan(engine *validate.Engine, fleet *schema.Fleet, state *clusterstate.State, draft *Draft, known *opplan.RestoreKnown, now time.Time) opplan.OperationPlan {
	current := *fleet
	if draft.Operation.Spec.EtcdRestore != nil {
		// The rules know only of removals in Git, but the draft also omits machines that were removed through the state.
		current.Machines = slices.DeleteFunc(slices.Clone(fleet.Machines), func(m *schema.TalosMachine) bool {
			return m.Spec.ClusterRef.Name == draft.Target.Cluster.Name() && isRemoved(state, m.Metadata.Name)
		})
	}
	proposed := current
	proposed.Operations = append(slices.Clone(fleet.Operations), draft.Operation)
	var objections, warnings []string
	only := validate.OnlyAbout(schema.KindOperation, draft.Operation.Metadata.Name)
	for _, f := range engine.Check(&current, &proposed, only, validate.WithRemovalOutcomes(revisions.RemovalOutcomes(state))) {
		if f.Kind != schema.KindOperation || f.Name != draft.Operation.Metadata.Name {
			continue
		}
		text := fmt.Sprintf("%s (%s)", strings.TrimPrefix(f.Message, draft.Operation.Metadata.Name+" "), f.Rule)
		switch {
		case f.Rule == ruleLocalData: // the plan itself says what is lost, and blocks without a word for it
		case f.Severity == validate.Warning:
			warnings = append(warnings, text)
		default:
			objections = append(objections, text)
		}
	}
	if why := beingRemoved(fleet, state, draft, now); why != "" {
		objections = append(objections, why)
	}
	var plan opplan.OperationPlan
	if known != nil {
		plan = opplan.DescribeRestore(draft.Target.Cluster, state, draft.Operation, *known, objections...)
	} else {
		plan = opplan.DescribeOperation(draft.Target.Cluster, state, draft.Operation, objections...)
	}
	plan.Warnings = append(plan.Warnings, warnings...)
	plan.Namespace = operation.Namespaces(draft.Operation.Spec, draft.Override)[0]
	return plan
}

// isRemoved reports whether a state, which may be nil, records a machine as removed.
func isRemoved(state *clusterstate.State, machine string) bool {
	return state != nil && state.Machines[machine] != nil && state.Machines[machine].Removed
}

// beingRemoved names the removal in Git that takes the draft's machine away, where the state doesn't know of it yet.
func beingRemoved(fleet *schema.Fleet, state *clusterstate.State, draft *Draft, now time.Time) string {
	ref := draft.Operation.Spec.Machine()
	if node := draft.Operation.Spec.Node; ref == nil || node != nil && node.Reclaim != nil && node.Reclaim.Mode != schema.ReclaimRunning {
		return ""
	}
	for _, other := range fleet.Operations {
		node := other.Spec.Node
		if node == nil || node.Action != schema.ActionRemove || node.MachineRef != *ref || !now.Before(other.Spec.ExpiresAt) {
			continue
		}
		if approvedSince(fleet, other) {
			continue
		}
		known := state != nil && slices.ContainsFunc(state.Operations, func(o *clusterstate.OperationState) bool { return o.Digest == operation.Digest(other.Raw) })
		if !known {
			return fmt.Sprintf("%s is being removed by %s (%s)", ref.Name, other.Metadata.Name, other.Source.File)
		}
	}
	return ""
}

// approvedSince reports whether the machine of a removal has been added again.
func approvedSince(fleet *schema.Fleet, removal *schema.TalosOperation) bool {
	for _, m := range fleet.MachinesOf(removal.Spec.ClusterRef.Name) {
		if m.Metadata.Name == removal.Spec.Node.MachineRef.Name && m.Spec.ApprovalDecision != nil {
			return m.Spec.ApprovalDecision.At.After(removal.Spec.CreatedAt)
		}
	}
	return false
}
