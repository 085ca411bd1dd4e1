package reconcile

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/internal/ops"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// shrunk is a restore of a cluster whose count went from 5 to 3 with five members, and whose etcd then lost its quorum: cp-5 is held. All that
// are approved are signed, as ichor restore --live signs them.
func shrunk() ops.Situation {
	s := restorable()
	for _, name := range []string{"cp-4", "cp-5"} {
		m := &schema.TalosMachine{Metadata: schema.ObjectMeta{Name: name}}
		m.Spec.Role, m.Spec.Approved, m.Spec.UUID, m.Spec.Endpoint = schema.RoleControlPlane, true, "uuid-"+name, "10.0.0.1"+name[3:]
		s.In.Cluster.Machines = append(s.In.Cluster.Machines, m)
		s.Spec.EtcdRestore.ControlPlanes[name] = m.Spec.UUID
		seen := s.In.Seen["cp-3"]
		seen.UUID, seen.Hostname = m.Spec.UUID, name
		s.In.Seen[name] = seen
	}
	s.In.State.Machines = map[string]*statefile.MachineState{}
	for _, m := range s.In.Cluster.Machines {
		name := m.Metadata.Name
		s.In.State.Machines[name] = &statefile.MachineState{Managed: true, MemberID: "00000000000000a" + name[3:]}
		s.Next.Machines[name] = s.In.State.Machines[name]
		change(s, name, func(seen *Seen) { seen.Etcd = talos.EtcdObservation{Data: talos.Yes, Service: "Running"} })
	}
	return s
}

func TestARestoreLeavesNoControlPlaneBehindWithTheOldEtcdsData(t *testing.T) {
	raise := "raise spec.controlPlane.count (now 3, which holds it back) in the TalosCluster to 5 until etcd is restored, wipe it (talosctl reset), or power it off " +
		"permanently and sign a restore with --without"
	unsigned := func(spec *schema.RestoreOperation) { delete(spec.ControlPlanes, "cp-5") }
	gone := func(spec *schema.RestoreOperation, uuid string) {
		unsigned(spec)
		spec.Without = map[string]string{"cp-5": uuid}
	}
	for name, test := range map[string]struct {
		change func(s ops.Situation, spec *schema.RestoreOperation)
		// says is the refusal, else it restores on so many.
		says string
		on   int
		// atOnce: no other look could show it otherwise.
		atOnce bool
	}{
		"one that is held has data, and was signed": {func(ops.Situation, *schema.RestoreOperation) {},
			"cp-5 has etcd data, and the restore does not include it, so the old etcd could keep running there; " + raise, 0, false},
		"one that is held has data, and was not signed": {func(_ ops.Situation, spec *schema.RestoreOperation) { unsigned(spec) }, "cp-5 has etcd data", 0, false},
		"the count is raised, as it says":               {func(s ops.Situation, _ *schema.RestoreOperation) { s.In.Cluster.Object.Spec.ControlPlane.Count = 5 }, "", 5, false},
		"one that is held is wiped, as it says": {func(s ops.Situation, _ *schema.RestoreOperation) {
			change(s, "cp-5", func(seen *Seen) { seen.Mode, seen.Etcd = talos.ModeMaintenance, talos.EtcdObservation{} })
		}, "", 4, false},
		"one that is held has no data": {func(s ops.Situation, _ *schema.RestoreOperation) {
			change(s, "cp-5", func(seen *Seen) { seen.Etcd.Data = talos.No })
		}, "", 4, false},
		"one that is held may have data or not": {func(s ops.Situation, _ *schema.RestoreOperation) {
			change(s, "cp-5", func(seen *Seen) { seen.Etcd.Data = talos.Unknown })
		}, "cannot tell whether cp-5 has etcd data", 0, false},
		"of one that is held nothing but its UUID was read": {func(s ops.Situation, _ *schema.RestoreOperation) {
			change(s, "cp-5", func(seen *Seen) { seen.Mode, seen.Etcd = talos.ModeUnknown, talos.EtcdObservation{} })
		}, "cannot tell whether cp-5 has etcd data", 0, false},
		"one that is held gives no answer": {func(s ops.Situation, _ *schema.RestoreOperation) { silenceMachine(s, "cp-5") },
			"cp-5 is unreachable and was last seen as etcd member 00000000000000a5", 0, false},
		"one that is held is off for good, as it was signed": {func(s ops.Situation, spec *schema.RestoreOperation) {
			silenceMachine(s, "cp-5")
			gone(spec, "uuid-cp-5")
		}, "", 4, false},
		"one that is held is said to be off for good, and answers": {func(_ ops.Situation, spec *schema.RestoreOperation) { gone(spec, "uuid-cp-5") },
			"the operation declares cp-5 permanently down, but it responds", 0, false},
		"another machine was signed to be off for good": {func(s ops.Situation, spec *schema.RestoreOperation) {
			silenceMachine(s, "cp-5")
			gone(spec, "other")
		}, "excludes cp-5 with UUID other", 0, false},
		"one that is held gives no answer and never was a member": {func(s ops.Situation, _ *schema.RestoreOperation) {
			s.In.State.Machines["cp-5"].MemberID = ""
			silenceMachine(s, "cp-5")
		}, "", 4, false},
		"one whose approval was taken back has data": {func(s ops.Situation, spec *schema.RestoreOperation) {
			s.In.Cluster.Object.Spec.ControlPlane.Count = 5
			s.In.Cluster.Machines[4].Spec.Approved = false
			unsigned(spec)
			again(s)
		}, "cp-5 has etcd data, and the restore does not include it, so the old etcd could keep running there; approve it until etcd is restored, wipe it", 0, false},
		"one that Git has no more was a member, and gives no answer": {func(s ops.Situation, _ *schema.RestoreOperation) {
			s.In.Cluster.Object.Spec.ControlPlane.Count = 5
			s.In.State.Machines["old"] = &statefile.MachineState{Managed: true, Role: "controlplane", UUID: "uuid-old", Address: "10.0.0.19", MemberID: "a9"}
		}, "old is unreachable and was last seen as etcd member a9, and old (10.0.0.19, UUID uuid-old) is no longer in Git, so the old etcd could keep running there; " +
			"wipe it (talosctl reset), or add its YAML back", 0, false},
		"one that Git has no more holds data": {func(s ops.Situation, spec *schema.RestoreOperation) {
			delete(spec.ControlPlanes, "cp-5")
			s.In.Cluster.Machines = s.In.Cluster.Machines[:4]
			memory := s.In.State.Machines["cp-5"]
			memory.Role, memory.UUID, memory.MemberID = "controlplane", "uuid-cp-5", ""
		}, "cp-5 has etcd data, and cp-5 (, UUID uuid-cp-5) is no longer in Git", 0, false},
		"one that Git has no more was wiped": {func(s ops.Situation, _ *schema.RestoreOperation) {
			s.In.Cluster.Object.Spec.ControlPlane.Count = 5
			s.In.State.Machines["old"] = &statefile.MachineState{Managed: true, Role: "controlplane", UUID: "uuid-old", Address: "10.0.0.19", MemberID: "a9"}
			s.In.Seen["old"] = Seen{Observation: talos.Observation{Mode: talos.ModeMaintenance, UUID: "uuid-old"}}
		}, "", 5, false},
		"discovery knows one that nobody else knows": {func(s ops.Situation, _ *schema.RestoreOperation) {
			s.In.Cluster.Object.Spec.ControlPlane.Count = 5
			change(s, "cp-1", func(seen *Seen) {
				seen.Discovery = []talos.DiscoveredMember{{Name: "cp-2", Addresses: []string{"10.0.0.12"}, MachineType: "controlplane"},
					{Name: "w-9", Addresses: []string{"10.0.0.59"}, MachineType: "worker"}, {Name: "x-1", Addresses: []string{"10.0.0.91"}, MachineType: "controlplane"}}
			})
		}, "discovery lists x-1 (10.0.0.91) as a control plane that is not in Git or in the state", 0, false},
		"discovery knows another address of one that gives no answer": {func(s ops.Situation, spec *schema.RestoreOperation) {
			s.In.Cluster.Object.Spec.ControlPlane.Count = 5
			s.In.State.Machines["cp-5"].Hostname = "talos-five"
			silenceMachine(s, "cp-5")
			gone(spec, "uuid-cp-5")
			change(s, "cp-1", func(seen *Seen) {
				seen.Discovery = []talos.DiscoveredMember{{Name: "talos-five", Addresses: []string{"192.0.2.5"}, MachineType: "controlplane"}}
			})
		}, "", 4, false},
		"a removal that is not over has data left": {func(s ops.Situation, _ *schema.RestoreOperation) {
			s.In.State.Operations = []*statefile.OperationState{{Name: "out", Target: "cp-5", Action: schema.ActionRemove, Left: true, Phase: statefile.OperationPaused}}
			again(s)
		}, "finish or cancel its removal (out)", 0, false},
		"a removal that is not over has nothing left": {func(s ops.Situation, _ *schema.RestoreOperation) {
			s.In.State.Operations = []*statefile.OperationState{{Name: "out", Target: "cp-5", Action: schema.ActionRemove, Left: true, Phase: statefile.OperationPaused}}
			change(s, "cp-5", func(seen *Seen) { seen.Etcd.Data = talos.No })
		}, "out is removing cp-5, which this operation names; let it finish or cancel it, then sign a new operation", 0, true},
	} {
		t.Run(name, func(t *testing.T) {
			s := shrunk()
			test.change(s, s.Spec.EtcdRestore)
			again(s)
			refuse, _ := ops.RefuseRestore(s)
			if test.atOnce {
				require.Contains(t, refuse, test.says)
				return
			}
			require.Empty(t, refuse, "etcd gives no list: another look is waited for")
			s.Op.Step, s.Op.StepSince = ops.StepLooking, s.In.Now.Add(-s.In.Timing.Patience+time.Second)
			require.NotEmpty(t, ops.NextRestore(s).Wait)
			s.Op.StepSince = s.In.Now.Add(-s.In.Timing.Patience)
			m := ops.NextRestore(s)
			if test.says != "" {
				require.Contains(t, m.Pause, ops.NothingChanged)
				require.Contains(t, m.Pause, test.says)
				require.Nil(t, s.Plan.Restore)
				return
			}
			require.Empty(t, m.Pause)
			require.Len(t, s.Plan.Restore.Machines, test.on)
			require.Empty(t, s.Plan.Restore.Holder)
		})
	}
}

// TestAHeldControlPlaneIsRestoredWithTheOthersAndRemovedAfterwards follows what the refusal says: up with the count, restore, down with the count,
// and the removal that could not go first has nothing against it any more.
func TestAHeldControlPlaneIsRestoredWithTheOthersAndRemovedAfterwards(t *testing.T) {
	s := shrunk()
	remove := s
	remove.Spec = schema.OperationSpec{Node: &schema.NodeOperation{MachineRef: schema.MachineRef{Name: "cp-5", UUID: "uuid-cp-5"}, Action: schema.ActionRemove, Confirm: "cp-5"}}
	refuse, _ := ops.RefuseRemove(remove)
	require.Contains(t, refuse, "no control plane returns a member list")

	s.Op.Step, s.Op.StepSince = ops.StepLooking, s.In.Now.Add(-s.In.Timing.Patience)
	require.Contains(t, ops.NextRestore(s).Pause, "raise spec.controlPlane.count (now 3, which holds it back) in the TalosCluster to 5")
	require.Nil(t, s.Plan.Restore)

	s.In.Cluster.Object.Spec.ControlPlane.Count = 5
	again(s)
	s.Op.Step, s.Op.Pause = ops.StepLooking, 1
	require.Empty(t, ops.NextRestore(s).Pause)
	require.Len(t, s.Plan.Restore.Machines, 5)

	var members []talos.EtcdMember
	for n, m := range s.In.Cluster.Machines {
		members = append(members, talos.EtcdMember{ID: uint64(n + 1), Name: m.Metadata.Name, PeerURLs: []string{"https://" + m.Spec.Endpoint + ":2380"}})
	}
	for _, member := range members {
		change(s, member.Name, func(seen *Seen) {
			seen.Etcd = talos.EtcdObservation{Data: talos.Yes, Service: "Running", ServiceHealthy: talos.Yes, MemberID: member.ID, Leader: 1, Members: members}
		})
	}
	s.In.Cluster.Object.Spec.ControlPlane.Count = 3
	again(s)
	require.Contains(t, s.Decision.Held["cp-5"], "count is 3")
	refuse, wait := ops.RefuseRemove(remove)
	require.Empty(t, refuse+wait)
}
