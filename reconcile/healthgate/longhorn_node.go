package healthgate

import (
	"slices"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/kube/storage"
)

// LonghornAt returns the result of the Longhorn gate for one node. A degraded volume that has no
// healthy replica there loses nothing, and may need the node's reboot or repair to heal.
func (v *View) LonghornAt(node string) Result {
	if !v.longhornRead {
		return v.Results[Longhorn]
	}
	return volumeHealth(slices.DeleteFunc(slices.Clone(v.volumes), func(volume longhornVolume) bool {
		here, elsewhere := false, false
		for _, r := range v.replicas {
			if r.Spec.Volume == volume.Name && r.healthy() {
				here = here || r.Spec.Node == node
				elsewhere = elsewhere || r.Spec.Node != node
			}
		}
		return volume.Status.Robustness == "degraded" && elsewhere && !here
	}))
}

// Endangered is closed while a wipe of the node may erase a volume's last replica, or a shard.
// Longhorn rebuilds any other replica, so that needs no eviction.
func (v *View) Endangered(node string, wipe storage.Wipe) Result {
	if !v.longhornRead {
		return closed("Longhorn's replicas were not read")
	}
	erased := func(r longhornReplica) bool { return r.Spec.Node == node && wipe.Erases(r.Spec.DiskPath) != fact.No }
	var left []string
	replicas := v.replicasWithDisks()
	for _, volume := range lastReplicas(replicas)[node] {
		kept := func(r longhornReplica) bool { return r.Spec.Volume == volume && r.healthy() && !erased(r) }
		if !slices.ContainsFunc(replicas, kept) {
			left = append(left, volume)
		}
	}
	for _, shard := range v.shards {
		if erased(shard) {
			left = append(left, shard.Name)
		}
	}
	if len(left) > 0 && v.LonghornDown(node) {
		return closed("%s holds the only copy of %s, which Longhorn cannot move until the Node is Ready", node, summarize(left))
	}
	if len(left) > 0 {
		return closed("%s still holds the only copy of %s, which Longhorn can move only to a node with free space", node, summarize(left))
	}
	return Result{Open: true}
}

// replicasWithDisks omits the replicas whose disk was wiped earlier.
func (v *View) replicasWithDisks() []longhornReplica {
	var disks []storage.DiskStatus
	for _, nodes := range v.LonghornNodes {
		for _, node := range nodes {
			for _, disk := range node.Status.Disks {
				if disk != nil {
					disks = append(disks, disk.DiskStatus)
				}
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(v.replicas), func(r longhornReplica) bool {
		return r.Spec.DiskID != "" && !slices.ContainsFunc(disks, func(disk storage.DiskStatus) bool { return disk.Holds(r.Spec.DiskID) })
	})
}
