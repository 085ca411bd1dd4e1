package ops

import (
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
)

// recordDowngradedConfigs notes the configs that a downgrade edits as Ichor's own. They would otherwise be
// reported as manual changes if Git has a further change.
func recordDowngradedConfigs(d *steps.Decision, op *clusterstate.OperationState) {
	spec, refusal := SpecOf(op)
	if refusal != nil || !op.Marked || spec.EtcdRestore == nil || spec.EtcdRestore.KubernetesVersion == "" {
		return
	}
	for name, memory := range d.Next.Machines {
		seen, _ := d.In.Observed(name)
		downgraded := imagename.ReleaseOf(seen.Config.Images.Kubelet) == spec.EtcdRestore.KubernetesVersion
		if !downgraded || !memory.Managed || steps.HasStaged(seen) || memory.Drifted {
			continue
		}
		memory.ConfigDigest = seen.Config.Active
		memory.PersistentDigest = seen.Config.Active
	}
}
