package opplan

import (
	"cmp"

	"golang.org/x/mod/semver"

	"ichor.maesh.dev/backup/revision"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/recovery/restorecheck"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Downgrade returns the Kubernetes version that a restore of the snapshot is signed for, or "" if
// it changes no version. state may be nil.
func (k *RestoreKnown) Downgrade(cluster core.Cluster, state *clusterstate.State) string {
	return k.controlPlanes(cluster, state).Downgrade(k.versions(), cluster.Object.Spec.KubernetesVersion)
}

// versions returns those of the snapshot.
func (k *RestoreKnown) versions() restorecheck.Snapshot {
	contents := revision.Contents{StorageVersion: k.StorageVersion}
	if k.Opened != nil {
		contents.Counts = *k.Opened
	}
	return restorecheck.SnapshotOf(contents, k.Snapshot)
}

// controlPlanes returns their Kubernetes versions. The state stands in for a machine that the signer cannot reach.
func (k *RestoreKnown) controlPlanes(cluster core.Cluster, state *clusterstate.State) restorecheck.Nodes {
	nodes := restorecheck.Nodes{}
	for _, m := range cluster.Machines {
		name := m.Metadata.Name
		switch {
		case !core.IsControlPlane(m):
		case k.Seen[name].Active != nil:
			nodes[name] = restorecheck.Configured(k.Seen[name].Observation)
		case state != nil && state.Machines[name] != nil && !state.Machines[name].Removed:
			version := state.Machines[name].Kubernetes
			nodes[name] = restorecheck.Node{Kubernetes: semver.MajorMinor(version), APIServer: version}
		}
	}
	return nodes
}

func (d *description) describeKubernetes(restore schema.RestoreOperation) string {
	known := cmp.Or(d.known, &RestoreKnown{})
	return known.controlPlanes(d.cluster, d.state).DescribeKubernetes(known.versions(), restore.KubernetesVersion)
}
