package steps

import (
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

// removedVerdict describes a removed machine that is still in Git. Ichor watches it only for as
// long as that is so, which matters while its disk holds the cluster's keys.
func (d *Decision) removedVerdict(name string) core.Verdict {
	switch seen, _ := d.In.Observed(name); {
	case seen.Mode == talos.ModeConfigured:
		return core.Verdictf("RemovedAndBack", "%s was removed but is running again with its old config and keys; it is kept out of etcd, but its kubelet recreates its Node",
			name).With(remedy.Reclaim(name).As("wipe it").Then(remedy.Edit("delete its YAML from Git")))
	case seen.Mode == talos.ModeMaintenance && d.leftAGap(name):
		return core.Verdictf("Removed", "%s was removed", name).With(d.ApproveAgain(name), remedy.Edit("delete its YAML from Git"))
	case seen.Mode == talos.ModeMaintenance || wasReset(d.Next, name):
		return core.Verdictf("Removed", "%s was removed", name).With(remedy.Edit("delete its YAML from Git%s", d.reuseHint(name)))
	}
	return core.Verdictf("Removed", "%s was removed", name).
		With(remedy.Do("keep its YAML until its disk is wiped or destroyed, so that Ichor notices if it runs again"))
}

// leftAGap reports whether the cluster has fewer control planes than count since a machine's removal.
func (d *Decision) leftAGap(name string) bool {
	return d.TakenOut() == name && len(d.Wanted) < d.In.Cluster.Object.Spec.ControlPlane.Count
}

// reuseHint returns a message suffix if an approval can start a new machine.
func (d *Decision) reuseHint(name string) string {
	if !d.Next.Machines[name].RemovalDated {
		return "; add it again only after that has been applied"
	}
	if core.Reclaiming(d.Next, name) {
		return "; a new approval waits for its reclaim"
	}
	return ", or approve it again to install it as a new machine"
}

// wasReset reports whether the state shows that a removed machine was reset, by its removal or by a
// reclaim after it.
func wasReset(s *clusterstate.State, name string) (reset bool) {
	for _, op := range s.Operations {
		if op.Target != name || op.Phase != clusterstate.OperationCompleted {
			continue
		}
		if sent := op.Sent[string(core.ActResetMachine)] > 0; sent || op.Action == schema.ActionRemove {
			reset = sent
		}
	}
	return reset
}
