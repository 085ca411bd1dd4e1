package upgrade

import (
	"slices"

	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/render"
)

// Only a snapshot can undo a new minor version of etcd or Kubernetes. A cluster with an active backup
// takes one, and a suspended backup is the user's decision to go without. A cluster with neither does
// not start such an upgrade. One that has started continues, because mixed versions must not last.

// snapshotRequired is the objection to such an upgrade.
func snapshotRequired(component, release string) core.Verdict {
	return core.Verdictf("UpgradeRefused", "the upgrade to %s %s cannot be undone without a snapshot, and the cluster has no backup", component, release).
		With(remedy.Edit("add a TalosEtcdBackup (see docs/backups.md#add-a-backup)"),
			remedy.Edit("add one with 'suspend: true'").When("to upgrade without a snapshot"))
}

// etcdSnapshotObjection returns why a member must not be the first to move between two etcd releases.
func etcdSnapshotObjection(in *core.Input, from, to string) core.Verdict {
	if minor(to) <= minor(from) || len(in.Cluster.Backups) > 0 {
		return core.Verdict{}
	}
	started := slices.ContainsFunc(core.ControlPlaneNames(in), func(name string) bool {
		seen, _ := in.Observed(name)
		return seen.Etcd.MemberID != 0 && minor(etcdOf(seen, seen.TalosVersion)) >= minor(to)
	})
	if started {
		return core.Verdict{}
	}
	return snapshotRequired("etcd", to)
}

// talosSnapshotObjection is etcdSnapshotObjection for the etcd that comes with a machine's target installation.
func talosSnapshotObjection(d *steps.Decision, m *schema.TalosMachine, seen core.Seen) core.Verdict {
	n := d.Next.FlightOf(m.Metadata.Name).Node
	started := n != nil && n.Image == seen.Config.Installer.Image
	if !core.IsControlPlane(m) || started {
		return core.Verdict{}
	}
	return etcdSnapshotObjection(d.In, etcdOf(seen, seen.TalosVersion), etcdOf(seen, seen.Config.Installer.Version))
}

// kubernetesSnapshotObjection returns why a step must not move the first API server to a new minor version.
func kubernetesSnapshotObjection(in *core.Input, step change) core.Verdict {
	if step.component != render.APIServer || step.image == "" || len(in.Cluster.Backups) > 0 {
		return core.Verdict{}
	}
	to := imagename.ReleaseOf(step.image)
	started := slices.ContainsFunc(core.ControlPlaneNames(in), func(name string) bool {
		seen, _ := in.Observed(name)
		return minor(imagename.ReleaseOf(seen.Config.Images.APIServer)) >= minor(to)
	})
	if started {
		return core.Verdict{}
	}
	return snapshotRequired("Kubernetes", to)
}
