package upgrade

import (
	"slices"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/render"
)

// undoRemedies returns the restore that undoes a Kubernetes minor upgrade which Git has reverted. Nothing
// else can, because the older API server may be unable to read what the newer one has written.
func undoRemedies(d *steps.Decision, seen core.Seen) []remedy.Remedy {
	b := steps.ActiveBackup(d.In.Cluster)
	declared := d.In.Cluster.Object.Spec.KubernetesVersion
	runsNewer := func(name string) bool { return minor(releaseOn(d, name, render.APIServer)) > minor(declared) }
	if b == nil || !hasComponent(seen, ahead) || !slices.ContainsFunc(d.Wanted, runsNewer) {
		return nil
	}
	restore := remedy.Run("ichor restore --live --cluster CLUSTER --backup %s --snapshot %s", b.Metadata.Name, backup.PreUpgradeAlias)
	return []remedy.Remedy{restore.When("to return to Kubernetes %s and lose what was written since the upgrade", declared)}
}

// MissedDowngrade returns why a control plane that a restore has left out must not rejoin etcd with its
// config, or diag.None. Its API server would write the data of the undone upgrade again.
func MissedDowngrade(d *steps.Decision, name string, seen core.Seen) diag.Message {
	image := seen.Config.Images.APIServer
	aheadOfGit := minor(imagename.ReleaseOf(image)) > minor(imagename.ReleaseOf(seen.Config.Targets.APIServer))
	server := olderAPIServer(d, image, name)
	if !aheadOfGit || server == "" {
		return diag.None
	}
	return diag.Newf("its API server %s is newer than Git declares and than the one on %s, so a rejoin would repeat the upgrade",
		imagename.ReleaseOf(image), server).
		With(remedy.Edit("annotate it with '%s: %s'", schema.AnnotationAllowDelete, name).
			Then(remedy.Run("ichor node remove %s", name).As("wipe it")).
			Then(remedy.Do("start it if it is off")).
			Then(steps.Approve(name).As("install it again")))
}
