package status

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

func TestDetails(t *testing.T) {
	in := &core.Input{State: &clusterstate.State{Backups: map[string]*clusterstate.BackupState{"nightly": {}}}, Seen: map[string]core.Seen{}}
	in.Cluster.Backups = []*schema.TalosEtcdBackup{{Metadata: schema.ObjectMeta{Name: "nightly"}, Spec: schema.BackupSpec{Suspend: true, Retention: &schema.Retention{KeepDaily: new(7), KeepWeekly: new(0)}}}}
	members := []talos.EtcdMember{{ID: 2, Name: "cp-1"}, {ID: 1, Name: "cp-2"}, {ID: 3, Name: "cp-3"}}
	for _, m := range members {
		in.Cluster.Machines = append(in.Cluster.Machines, &schema.TalosMachine{
			Metadata: schema.ObjectMeta{Name: m.Name}, Spec: schema.MachineSpec{Role: schema.RoleControlPlane, UUID: m.Name, Hostname: m.Name},
		})
	}
	require.Nil(t, DetailsOf(in, core.Waits{}).Etcd, "no machine has responded")
	for _, m := range members[:2] {
		in.Seen[m.Name] = core.Seen{Observation: talos.Observation{
			UUID: m.Name, Etcd: talos.EtcdObservation{MemberID: m.ID, Leader: 1, Members: members, ServiceHealthy: fact.Yes},
		}}
	}
	status := StatusOf(in.State, nil)
	AddHeartbeat(&status, statefile.Heartbeat{Progress: statefile.Progress{Details: DetailsOf(in, core.Waits{})}})
	require.Equal(t, []clusterstate.EtcdMemberSummary{
		{ID: core.HexID(2), Machine: "cp-1", Healthy: true}, {ID: core.HexID(1), Machine: "cp-2", Healthy: true, Leader: true}, {ID: core.HexID(3), Machine: "cp-3"},
	}, status.Etcd.Members)
	b := status.Backups[0]
	require.Equal(t, "0 * * * *", b.Schedule)
	require.Equal(t, &clusterstate.BackupRetention{KeepLast: 24, KeepDaily: 7}, b.Retention)
	require.True(t, b.Suspended)

	status.Freshness = &Freshness{}
	require.Nil(t, status.Expire(0).Etcd, "a stale status names no leader")
}

func TestBackupRequests(t *testing.T) {
	request := func(name, target string, phase clusterstate.OperationPhase) *clusterstate.OperationState {
		return &clusterstate.OperationState{Name: name, Kind: "etcd-backup", Target: target, Phase: phase, AcceptedAt: time.Unix(1, 0)}
	}
	last, pending := backupRequests([]*clusterstate.OperationState{
		request("old", "nightly", clusterstate.OperationCompleted), request("last", "nightly", clusterstate.OperationCompleted),
		request("other", "hourly", clusterstate.OperationRunning), request("next", "nightly", clusterstate.OperationRunning),
		request("later", "nightly", clusterstate.OperationPending), {Name: "forged", Kind: "etcd-backup", Target: "nightly", Phase: clusterstate.OperationRefused},
	}, "nightly")
	require.Equal(t, "last", last.Operation)
	require.Equal(t, "next", pending.Operation)
}
