package ops_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/support/decidetest"
)

// TestOnlyAWipeOfItsOwnIsCalledOne: a machine that was in maintenance mode before its removal may hold everything but its config.
func TestOnlyAWipeOfItsOwnIsCalledOne(t *testing.T) {
	for _, test := range []struct {
		wiped int
		holds string
		says  string
	}{
		{1, "partition META", "it is wiped and in maintenance mode"},
		{1, "partition ETCD xfs", "the ETCD partition on /dev/vda was not wiped and may still hold etcd data"},
		{0, "partition ETCD xfs", "it was already in maintenance mode and could not be wiped"},
	} {
		s := decidetest.Restorable()
		s.Op.Left, s.Op.Sent = true, map[string]int{string(core.ActResetMachine): test.wiped}
		s.Spec = schema.OperationSpec{Node: &schema.NodeOperation{MachineRef: schema.MachineRef{Name: "cp-3", UUID: "uuid-cp-3"}, Action: schema.ActionRemove, Confirm: "cp-3", Then: "reboot"}}
		s.In.Kubernetes, s.Next.Machines["cp-3"] = &core.KubernetesView{Nodes: map[string]kube.Node{}}, &clusterstate.MachineState{Managed: true}
		decidetest.ChangeSeen(s, "cp-1", func(seen *core.Seen) { seen.Etcd.Members = seen.Etcd.Members[:2] })
		decidetest.ChangeSeen(s, "cp-2", func(seen *core.Seen) { seen.Etcd.Members = seen.Etcd.Members[:2] })
		decidetest.ChangeSeen(s, "cp-3", func(seen *core.Seen) {
			seen.Mode, seen.BootID, seen.Etcd = talos.ModeMaintenance, "", talos.EtcdObservation{}
			seen.Disks = []talos.Disk{{Path: "/dev/vda", Contents: []string{test.holds}}}
		})
		m := ops.NextRemove(s)
		require.Contains(t, display.Text(m.Done), test.says)
		require.True(t, s.Next.Machines["cp-3"].Removed)
	}
}
