package steps

import (
	"slices"
	"time"

	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

// fewestRedundant is the size of the smallest etcd that survives a failure.
const fewestRedundant = 3

// TakenOut returns a control plane that was removed and has neither returned nor been replaced, or "".
// Git still approves it, so the user may be reinstalling it.
func (d *Decision) TakenOut() string {
	if len(d.Wanted) >= max(fewestRedundant, d.In.Cluster.Object.Spec.ControlPlane.Count) {
		return ""
	}
	for _, m := range d.In.Cluster.Machines {
		name := m.Metadata.Name
		declared := core.IsControlPlane(m) && m.Spec.Approved
		inCluster := slices.Contains(d.Wanted, name) || d.Etcd.Holds(name)
		if !declared || inCluster {
			continue
		}
		removed := removedAt(d.Next, name)
		replaced := slices.ContainsFunc(d.Wanted, func(other string) bool {
			return ApprovedAt(d.In, d.In.Cluster.Machine(other)).After(removed)
		})
		if !removed.IsZero() && !replaced {
			return name
		}
	}
	return ""
}

// removedAt returns when a machine's last removal began, or the zero time. Its record has that only
// until it is approved again.
func removedAt(s *clusterstate.State, name string) time.Time {
	at := s.Machines[name].RemovalCreated
	for _, op := range s.Operations {
		completed := op.Action == schema.ActionRemove && op.Target == name && op.Phase == clusterstate.OperationCompleted
		if completed && op.StartedAt.After(at) {
			at = op.StartedAt
		}
	}
	return at
}

// ApproveAgain returns the approval that installs a removed machine again, or no remedy if that would not work now.
func (d *Decision) ApproveAgain(name string) remedy.Remedy {
	record := d.In.Record(name)
	seen, _ := d.In.Observed(name)
	removed := record.Removed && record.RemovalDated
	installable := seen.Mode == talos.ModeMaintenance && !core.Reclaiming(d.Next, name)
	if !removed || !installable {
		return remedy.Remedy{}
	}
	return Approve(name).As("approve %s again", name)
}

// FinishReplacement returns the remedies for more control planes than count. They include no second
// removal while a control plane is taken out.
func (d *Decision) FinishReplacement() []remedy.Remedy {
	name := d.TakenOut()
	if name == "" {
		return []remedy.Remedy{remedy.Do("sign the removal of the old control plane"), core.RaiseCount}
	}
	return []remedy.Remedy{
		core.RaiseCount.Then(d.ApproveAgain(name)),
		remedy.Edit("delete the YAML of %s", name).When("to shrink the cluster"),
	}
}
