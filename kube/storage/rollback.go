package storage

import (
	"fmt"
	"maps"
	"slices"

	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/internal/text/printable"
)

// A restore also rolls back Longhorn's record of its replicas, on machines that it does not wipe.
// Longhorn then starts the replicas that the snapshot lists, and takes the others for orphans.

const keepOrphans = "keep Longhorn's automatic orphan deletion off, and check these volumes before their pods write to them"

// RestoreLoss returns what a restore and its wipes would destroy. It prefers the cluster's inventory
// to the snapshot's, because volumes may have moved since.
func RestoreLoss(snapshot, cluster Inventory, wipes []Wipe) Loss {
	newest := snapshot
	if cluster.Known() {
		newest = cluster
	}
	return Destroyed(newest, wipes).WithRollback(snapshot, cluster)
}

// WithRollback adds what restoring a snapshot does to the cluster's Longhorn volumes.
func (l Loss) WithRollback(snapshot, cluster Inventory) Loss {
	switch {
	case len(snapshot.Disks)+len(snapshot.Replicas)+len(cluster.Replicas) == 0:
	case !snapshot.Known() || !cluster.Known():
		l.Warnings = append(l.Warnings, "Longhorn's replicas could not be compared with the snapshot's: "+
			"a volume that was created, or whose replicas moved or failed, since then can lose its data; "+keepOrphans)
	default:
		names := changedVolumes(snapshot, cluster)
		if len(names) > 0 {
			l.Forgotten = append(l.Forgotten, printable.Text(fmt.Sprintf("possibly the data of %s whose replicas differ from the snapshot's: %s; "+
				"Longhorn can attach an empty or stale replica; %s", plural.Count(len(names), "Longhorn volume"), list(names), keepOrphans)))
		}
	}
	return l
}

// changedVolumes names the volumes whose healthy replicas are not the same in both inventories.
func changedVolumes(snapshot, cluster Inventory) []string {
	before, now := snapshot.healthyReplicas(), cluster.healthyReplicas()
	var names []string
	for volume := range now {
		if !maps.Equal(before[volume], now[volume]) {
			names = append(names, cluster.volumeName(volume))
		}
	}
	for volume := range before {
		if now[volume] == nil {
			names = append(names, snapshot.volumeName(volume))
		}
	}
	slices.Sort(names)
	return slices.Compact(names) // A claim that was created again has two volumes.
}

// healthyReplicas has an entry for each volume with a replica, even if none of those is healthy.
func (inv Inventory) healthyReplicas() map[string]map[Replica]bool {
	volumes := map[string]map[Replica]bool{}
	for _, replica := range inv.Replicas {
		if volumes[replica.Volume] == nil {
			volumes[replica.Volume] = map[Replica]bool{}
		}
		if replica.Healthy {
			volumes[replica.Volume][replica] = true
		}
	}
	return volumes
}
