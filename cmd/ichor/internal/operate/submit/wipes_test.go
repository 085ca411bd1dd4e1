package submit

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/kube/storage"
	"ichor.maesh.dev/reconcile/report/opplan"
)

func mirrored(extent storage.Extent) wipeFacts {
	w := wipeFacts{inventory: storage.Inventory{Source: "the snapshot"}}
	for _, name := range []string{"cp-1", "cp-2"} {
		at := storage.Location{Node: name, Path: "/var/lib/longhorn"}
		w.inventory.Nodes = append(w.inventory.Nodes, name)
		w.inventory.Replicas = append(w.inventory.Replicas, storage.Replica{Location: at, Volume: "db", Healthy: true})
		w.inventory.Disks = append(w.inventory.Disks, storage.Disk{Location: at, Name: "default"})
		w.possible = append(w.possible, storage.Wipe{Machine: name, Hostname: name, Extent: extent})
	}
	return w
}

func TestDescribeRestore_AcceptanceCoversAllControlPlanes(t *testing.T) {
	w := mirrored(storage.Ephemeral)
	require.True(t, w.needsAcceptance(false))

	plan := opplan.OperationPlan{Wipes: []string{"cp-2"}}
	w.describeRestore(&plan, false)
	require.Equal(t, []string{"on cp-2, according to the snapshot: the Longhorn replicas of db"}, plan.Lost)
	require.Len(t, plan.Destroys, 1)
	require.Regexp(t, "^if etcd is unhealthy when the restore starts.*the last replica .* db", plan.Destroys[0])
	require.Len(t, plan.Warnings, 1)
	require.Contains(t, plan.Warnings[0], "edit node cp-2 in Longhorn's UI")
	require.Len(t, plan.Blockers, 1)
	require.Contains(t, plan.Blockers[0], "--local-data-loss accepted")

	plan = opplan.OperationPlan{}
	w.describeRestore(&plan, true)
	require.Len(t, plan.Destroys, 1)
	require.Regexp(t, "^the last replica", plan.Destroys[0])
	require.Empty(t, plan.Blockers)
}

func TestDescribeRestore_OwnPartitionNeedsNoAcceptance(t *testing.T) {
	w := mirrored(storage.EtcdOnly)
	require.False(t, w.needsAcceptance(true))
	var plan opplan.OperationPlan
	w.describeRestore(&plan, false)
	require.Empty(t, plan.Destroys)
	require.Empty(t, plan.Blockers)
}

func TestDescribeRestore_MovedReplicaNeedsAcceptance(t *testing.T) {
	w := mirrored(storage.EtcdOnly)
	w.restored, w.current = w.inventory, mirrored(storage.EtcdOnly).inventory
	require.False(t, w.needsAcceptance(false))

	w.current.Replicas[0].Node = "w-1"
	require.True(t, w.needsAcceptance(false))
	var plan opplan.OperationPlan
	w.describeRestore(&plan, false)
	require.Regexp(t, "whose replicas differ from the snapshot's: db", plan.Lost)
	require.Regexp(t, "replicas differ.*--local-data-loss accepted", plan.Blockers)

	w.current = storage.Inventory{}
	plan = opplan.OperationPlan{}
	w.describeRestore(&plan, false)
	require.Regexp(t, "could not be compared", plan.Warnings)
	require.Empty(t, plan.Blockers)
}
