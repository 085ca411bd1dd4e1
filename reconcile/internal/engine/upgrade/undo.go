package upgrade

import (
	"slices"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/internal/problem/remedy"
	"ichor.maesh.dev/reconcile/internal/engine/core"
	"ichor.maesh.dev/reconcile/internal/engine/steps"
	"ichor.maesh.dev/talos"
)

// undoRemedies returns the restore that undoes a Kubernetes minor upgrade which Git has reverted. Nothing
// else can, because the older API server may be unable to read what the newer one has written.
func undoRemedies(d *steps.Decision, seen core.Seen) []remedy.Remedy {
	b := steps.ActiveBackup(d.In.Cluster)
	declared := d.In.Cluster.Object.Spec.KubernetesVersion
	runsNewer := func(name string) bool { return minor(releaseOn(d, name, talos.APIServer)) > minor(declared) }
	if b == nil || !hasComponent(seen, ahead) || !slices.ContainsFunc(d.Wanted, runsNewer) {
		return nil
	}
	restore := remedy.Run("ichor restore --live --cluster CLUSTER --backup %s --snapshot %s", b.Metadata.Name, backup.PreUpgradeAlias)
	return []remedy.Remedy{restore.When("to return to Kubernetes %s and lose what was written since the upgrade", declared)}
}
