package ops_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/support/decidetest"
)

func TestARestoreThatMustNotBeginSaysWhyAndThatNothingWasChanged(t *testing.T) {
	for name, test := range map[string]struct {
		spoil func(s ops.Situation, spec *schema.RestoreOperation)
		says  string
	}{
		"another name was typed":     {func(_ ops.Situation, spec *schema.RestoreOperation) { spec.Confirm = "staging" }, "a restore must set confirm: prod (the cluster's name)"},
		"there is no such backup":    {func(_ ops.Situation, spec *schema.RestoreOperation) { spec.BackupRef.Name = "daily" }, "TalosEtcdBackup daily is not in the applied revision"},
		"the backup is suspended":    {func(s ops.Situation, _ *schema.RestoreOperation) { s.In.Cluster.Backups[0].Spec.Suspend = true }, "backup hourly is suspended"},
		"another machine was signed": {func(_ ops.Situation, spec *schema.RestoreOperation) { spec.ControlPlanes["cp-3"] = "other" }, "cp-3 with UUID other, but Git declares uuid-cp-3"},
		"one was not signed":         {func(_ ops.Situation, spec *schema.RestoreOperation) { delete(spec.ControlPlanes, "cp-3") }, "is not listed in the operation's controlPlanes or without"},
		"one is not wanted any more": {func(s ops.Situation, _ *schema.RestoreOperation) {
			s.In.Cluster.Machines[2].Spec.Approved = false
			decidetest.LookAgain(s)
		}, "not a desired control plane"},
		"one doesn't answer": {func(s ops.Situation, _ *schema.RestoreOperation) { decidetest.SilenceMachine(s, "cp-3") }, "if it is permanently down, cancel this operation, then sign a restore with --without"},
		"one that is gone for good is on": {func(_ ops.Situation, spec *schema.RestoreOperation) {
			spec.Without = map[string]string{"cp-3": "uuid-cp-3"}
		}, "declares cp-3 permanently down, but it responds"},
		"one may hold data or not": {func(s ops.Situation, _ *schema.RestoreOperation) {
			decidetest.ChangeSeen(s, "cp-3", func(seen *core.Seen) { seen.Etcd.Data = fact.Unknown })
		}, "cannot tell whether cp-3 has etcd data"},
		"one is somebody else's": {func(s ops.Situation, _ *schema.RestoreOperation) { s.Next.Machines["cp-3"].Managed = false }, "cp-3 is not managed by this Ichor instance"},
		"pods may run on control planes": {func(s ops.Situation, _ *schema.RestoreOperation) {
			s.In.Cluster.Object.Spec.ControlPlane.Schedulable = nil
		}, "sign it with localDataLoss: accepted"},
		"a stranger is a member": {func(s ops.Situation, _ *schema.RestoreOperation) {
			decidetest.ChangeSeen(s, "cp-1", func(seen *core.Seen) {
				seen.Etcd.Members = append(append([]talos.EtcdMember{}, seen.Etcd.Members...), talos.EtcdMember{ID: 9, Name: "x"})
			})
			decidetest.SilenceMachine(s, "cp-2", "cp-3")
		}, "would keep the old etcd running; remove them first"},
		"the agent's own etcd may live alone": {func(s ops.Situation, spec *schema.RestoreOperation) {
			s.In.NodeName = "cp-1"
			for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
				decidetest.ChangeSeen(s, name, func(seen *core.Seen) { seen.Etcd.Members = nil })
			}
		}, "as a second cluster; stop the agent, then recover from another machine with 'ichor restore --recover-cluster --cluster prod --backup hourly --snapshot etcd-20261129T100000Z.snapshot.age --wipe cp-1 --wipe cp-2 --wipe cp-3 --state s3://ichor/prod"},
		"the agent is on the only one": {func(s ops.Situation, spec *schema.RestoreOperation) {
			s.In.NodeName = "cp-1"
			s.In.Cluster.Machines = s.In.Cluster.Machines[:1]
			spec.ControlPlanes = map[string]string{"cp-1": "uuid-cp-1"}
			decidetest.ChangeSeen(s, "cp-1", func(seen *core.Seen) { seen.Etcd.Members = seen.Etcd.Members[:1] })
		}, "and would be wiped with it; stop the agent, then recover from another machine with 'ichor restore --recover-cluster --cluster prod --backup hourly --snapshot etcd-20261129T100000Z.snapshot.age --wipe cp-1 --state s3://ichor/prod"},
	} {
		t.Run(name, func(t *testing.T) {
			s := decidetest.Restorable()
			refuse, _ := ops.RefuseRestore(s)
			require.Empty(t, display.Text(refuse), "before it is spoilt")
			test.spoil(s, s.Spec.EtcdRestore)
			refuse = s.RefuseRestore()
			require.Contains(t, display.Text(refuse), test.says)
			if checked, _ := ops.RefuseRestore(s); checked != diag.None {
				require.Equal(t, ops.NothingChanged+display.Text(refuse), display.Text(checked))
			}
		})
	}
}

// storeRequested completes the snapshot that the plan requests, if any, and decides again.
func storeRequested(s ops.Situation) {
	if len(s.Plan.Backups) == 0 {
		return
	}
	defer ops.NextRestore(s)
	order := s.Plan.Backups[0]
	request := &clusterstate.BackupRequest{Digest: order.Digest, Survivors: order.Survivors, Done: s.In.Now, Stored: true}
	s.In.State.Backups = map[string]*clusterstate.BackupState{order.Backup: {Request: request}}
}

// configured adds a control plane that is not approved any more, got its config, and holds no data.
func configured(s ops.Situation, name string) {
	m := &schema.TalosMachine{Metadata: schema.ObjectMeta{Name: name}}
	m.Spec.Role, m.Spec.UUID, m.Spec.Endpoint = schema.RoleControlPlane, "uuid-"+name, "10.0.0.14"
	s.In.Cluster.Machines = append(s.In.Cluster.Machines, m)
	if s.In.State.Machines == nil {
		s.In.State.Machines = map[string]*clusterstate.MachineState{}
	}
	s.In.State.Machines[name] = &clusterstate.MachineState{Managed: true}
	seen := s.In.Seen["cp-3"]
	seen.UUID, seen.Hostname, seen.Stage, seen.Etcd = m.Spec.UUID, name, "running", talos.EtcdObservation{Data: fact.No}
	s.In.Seen[name] = seen
}

// TestOneLookNeitherRefusesARestoreNorHasAllWiped: what a look did not show is waited for, for as long as anything that should be so already.
func TestOneLookNeitherRefusesARestoreNorHasAllWiped(t *testing.T) {
	for name, test := range map[string]struct {
		spoil func(s ops.Situation)
		waits string
		// after is what it comes to where it lasts: a refusal, "gentle" where it goes on with what it saw, else all are wiped.
		after string
	}{
		"one doesn't answer": {func(s ops.Situation) { decidetest.SilenceMachine(s, "cp-3") }, "cp-3 (10.0.0.13) is unreachable", "if it is permanently down, cancel this operation, then sign a restore with --without"},
		"one may hold data or not": {func(s ops.Situation) {
			decidetest.ChangeSeen(s, "cp-3", func(seen *core.Seen) { seen.Etcd.Data = fact.Unknown })
		},
			"cannot tell whether cp-3 has etcd data", "cannot tell whether cp-3 has etcd data"},
		"etcd gives no list": {func(s ops.Situation) {
			for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
				decidetest.ChangeSeen(s, name, func(seen *core.Seen) { seen.Etcd.Members = nil })
			}
		}, "etcd is not healthy (no control plane returned a member list within 10s)", ""},
		"a member is not healthy": {func(s ops.Situation) {
			decidetest.ChangeSeen(s, "cp-2", func(seen *core.Seen) { seen.Etcd.ServiceHealthy = fact.No })
		},
			"etcd is not healthy (cp-2 is an unhealthy member)", ""},
		"one that got its config and is approved no more boots": {func(s ops.Situation) { configured(s, "cp-4"); delete(s.In.Seen, "cp-4") },
			"cp-4 is configured but unreachable, and may be about to join the old etcd", "gentle"},
		"one that got its config and is approved no more has no data yet": {func(s ops.Situation) { configured(s, "cp-4") },
			"cp-4 is configured and may be about to join the old etcd (it is running)", "gentle"},
	} {
		t.Run(name, func(t *testing.T) {
			s := decidetest.Restorable()
			test.spoil(s)
			refuse, wait := ops.RefuseRestore(s)
			require.Empty(t, display.Text(refuse)+display.Text(wait), "it begins, which changes nothing")
			s.Op.Step, s.Op.StepSince = ops.StepPreparing, s.In.Now.Add(-time.Hour)
			m := ops.NextRestore(s)
			require.Contains(t, display.Text(m.Wait), test.waits)
			require.Equal(t, ops.StepLooking, m.Step, "however long it was prepared before")
			require.Nil(t, s.Plan.Restore)

			s.Op.Step, s.Op.StepSince = m.Step, s.In.Now.Add(-s.In.Timing.Patience+time.Second)
			require.Contains(t, display.Text(ops.NextRestore(s).Wait), test.waits)
			s.Op.StepSince = s.In.Now.Add(-s.In.Timing.Patience)
			m = ops.NextRestore(s)
			if test.after == "gentle" {
				require.Empty(t, display.Text(m.Pause), "it may be off for good")
				way, why := s.Way()
				require.Empty(t, display.Text(why))
				require.NotEmpty(t, way.Holder)
				return
			}
			if test.after != "" {
				require.Contains(t, display.Text(m.Pause), ops.NothingChanged)
				require.Contains(t, display.Text(m.Pause), test.after)
				return
			}
			require.Empty(t, display.Text(m.Pause))
			way, _ := s.Way()
			require.Empty(t, way.Holder)
		})
	}
	t.Run("what no look changes is refused at once", func(t *testing.T) {
		s := decidetest.Restorable()
		decidetest.SilenceMachine(s, "cp-3")
		s.Spec.EtcdRestore.Confirm = "staging"
		require.Contains(t, display.Text(ops.NextRestore(s).Pause), "a restore must set confirm: prod")
		s = decidetest.Restorable()
		s.Spec.EtcdRestore.ControlPlanes["cp-3"] = "other"
		decidetest.ChangeSeen(s, "cp-2", func(seen *core.Seen) { seen.Etcd.ServiceHealthy = fact.No })
		require.Contains(t, display.Text(ops.NextRestore(s).Pause), "Git declares uuid-cp-3")
	})
}

func TestWhoIsWipedAndWhoRecovers(t *testing.T) {
	for name, test := range map[string]struct {
		change         func(s ops.Situation, spec *schema.RestoreOperation)
		target, holder string
		machines       int
	}{
		"etcd is healthy: the leader holds it": {func(ops.Situation, *schema.RestoreOperation) {}, "cp-1", "cp-2", 3},
		"the agent runs on a follower":         {func(s ops.Situation, _ *schema.RestoreOperation) { s.In.NodeName = "cp-3" }, "cp-3", "cp-2", 3},
		"the agent runs on the leader":         {func(s ops.Situation, _ *schema.RestoreOperation) { s.In.LocalAddresses = []string{"10.0.0.12"} }, "cp-2", "cp-1", 3},
		"one is a learner: all are wiped": {func(s ops.Situation, _ *schema.RestoreOperation) {
			decidetest.ChangeSeen(s, "cp-3", func(seen *core.Seen) { seen.Etcd.Learner = true; seen.Etcd.ServiceHealthy = fact.No })
		}, "cp-1", "", 3},
		"one is off for good: the others are wiped": {func(s ops.Situation, spec *schema.RestoreOperation) {
			decidetest.SilenceMachine(s, "cp-3")
			delete(spec.ControlPlanes, "cp-3")
			spec.Without = map[string]string{"cp-3": "uuid-cp-3"}
		}, "cp-1", "", 2},
		"etcd doesn't answer any more: all are wiped": {func(s ops.Situation, _ *schema.RestoreOperation) {
			for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
				decidetest.ChangeSeen(s, name, func(seen *core.Seen) { seen.Etcd.Members = nil })
			}
		}, "cp-1", "", 3},
		"all are wiped, and the agent runs on the first": {func(s ops.Situation, spec *schema.RestoreOperation) {
			s.In.NodeName = "cp-1"
			for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
				decidetest.ChangeSeen(s, name, func(seen *core.Seen) { seen.Etcd.Members = nil })
				s.Next.Machines[name].MemberID = "1"
			}
			require.Empty(t, display.Text(s.RefuseRestore()))
		}, "cp-2", "", 3},
	} {
		t.Run(name, func(t *testing.T) {
			s := decidetest.Restorable()
			test.change(s, s.Spec.EtcdRestore)
			way, why := s.Way()
			require.Empty(t, display.Text(why))
			require.Equal(t, []string{test.target, test.holder}, []string{way.Target, way.Holder})
			require.Len(t, way.Machines, test.machines)
		})
	}
}

func TestARestoreSaysHowItStandsAndKeepsItsLockPastItsMarker(t *testing.T) {
	for name, test := range map[string]struct {
		view          core.RestoreView
		marked        bool
		wait, pause   string
		done, ordered bool
	}{
		"it is on its way":                 {core.RestoreView{Marked: true, Step: "leaving", Say: "cp-1 leaves"}, true, "cp-1 leaves", "", false, true},
		"a failure before the marker":      {core.RestoreView{Problem: "no such snapshot"}, false, "", "nothing was changed: no such snapshot", false, false},
		"a failure past the marker":        {core.RestoreView{Marked: true, Problem: "cp-2 is lost; end it by hand"}, true, "", "cp-2 is lost; end it by hand", false, false},
		"it is over":                       {core.RestoreView{Marked: true, Done: true, Say: "etcd is restored"}, true, "", "", true, false},
		"what is left of an earlier pause": {core.RestoreView{Pause: 7, Marked: true, Problem: "old"}, true, "downloading, decrypting and preparing snapshot etcd-20261129T100000Z.snapshot.age", "", false, true},
	} {
		t.Run(name, func(t *testing.T) {
			s := decidetest.Restorable()
			s.Op.Marked = test.marked
			test.view.Digest = s.Op.Digest
			s.In.Restore = &test.view
			m := ops.NextRestore(s)
			require.Contains(t, display.Text(m.Wait), test.wait)
			require.Contains(t, display.Text(m.Pause), test.pause)
			require.Equal(t, test.done, m.Done != diag.None)
			require.Equal(t, test.ordered, s.Plan.Restore != nil)
			require.Equal(t, test.marked, s.Op.Marked)
			if m.Pause != diag.None {
				s.Next.Lock = &clusterstate.Lock{Holder: core.OperationLock(s.Op.Digest)}
				ops.Pause(s.Decision, s.Op, m.Pause)
				require.Equal(t, test.marked, s.Next.Lock != nil)
			}
		})
	}
}

func TestWhatAnAgentThatDiedMayHaveMarkedIsLookedForBeforeARestoreIsRefused(t *testing.T) {
	s := decidetest.Restorable()
	decidetest.SilenceMachine(s, "cp-3")
	s.Op.Step, s.Op.StepSince = ops.StepLooking, s.In.Now.Add(-time.Hour)
	m := ops.NextRestore(s)
	require.Contains(t, display.Text(m.Pause), ops.NothingChanged, "nothing was begun: it is refused")
	require.Nil(t, s.Plan.Restore)

	s.Op.Sent = map[string]int{ops.SentRestore: 1}
	m = ops.NextRestore(s)
	require.Empty(t, display.Text(m.Pause))
	require.NotNil(t, s.Plan.Restore)
	require.Contains(t, display.Text(s.Plan.Restore.Refuse), "if it is permanently down, cancel this operation, then sign a restore with --without")
	require.NotContains(t, display.Text(s.Plan.Restore.Refuse), ops.NothingChanged)

	s.In.Restore = &core.RestoreView{Digest: s.Op.Digest, Problem: display.Text(s.Plan.Restore.Refuse)}
	m = ops.NextRestore(s)
	require.Contains(t, display.Text(m.Pause), ops.NothingChanged, "there was no marker")
}

func TestTheMachineThatTheAgentRunsOnIsFoundByWhatItsNodeIsCalled(t *testing.T) {
	m := &schema.TalosMachine{Metadata: schema.ObjectMeta{Name: "cp-1"}}
	m.Spec.Hostname, m.Spec.Endpoint, m.Spec.UUID = "node-1", "10.0.0.11:50000", "uuid-cp-1"
	in := &core.Input{Cluster: core.Cluster{Machines: []*schema.TalosMachine{m}}, State: &clusterstate.State{Machines: map[string]*clusterstate.MachineState{"cp-1": {Hostname: "before-1"}}},
		Seen: map[string]core.Seen{"cp-1": {Observation: talos.Observation{UUID: "uuid-cp-1", Hostname: "talos-abc"}}}}
	for _, name := range []string{"cp-1", "node-1", "Node-1", "talos-abc", "before-1", "10.0.0.11"} {
		in.NodeName = name
		require.Equal(t, "cp-1", core.OwnMachine(in), name)
	}
	for _, name := range []string{"", "cp-2", "10.0.0.1"} {
		in.NodeName = name
		require.Empty(t, core.OwnMachine(in), name)
	}
}

// shrunk is a restore of a cluster whose count went from 5 to 3 with five members, and whose etcd then lost its quorum: cp-5 is held. All that
// are approved are signed, as ichor restore --live signs them.
func shrunk() ops.Situation {
	s := decidetest.Restorable()
	for _, name := range []string{"cp-4", "cp-5"} {
		m := &schema.TalosMachine{Metadata: schema.ObjectMeta{Name: name}}
		m.Spec.Role, m.Spec.Approved, m.Spec.UUID, m.Spec.Endpoint = schema.RoleControlPlane, true, "uuid-"+name, "10.0.0.1"+name[3:]
		s.In.Cluster.Machines = append(s.In.Cluster.Machines, m)
		s.Spec.EtcdRestore.ControlPlanes[name] = m.Spec.UUID
		seen := s.In.Seen["cp-3"]
		seen.UUID, seen.Hostname = m.Spec.UUID, name
		s.In.Seen[name] = seen
	}
	s.In.State.Machines = map[string]*clusterstate.MachineState{}
	for _, m := range s.In.Cluster.Machines {
		name := m.Metadata.Name
		s.In.State.Machines[name] = &clusterstate.MachineState{Managed: true, MemberID: "00000000000000a" + name[3:]}
		s.Next.Machines[name] = s.In.State.Machines[name]
		decidetest.ChangeSeen(s, name, func(seen *core.Seen) { seen.Etcd = talos.EtcdObservation{Data: fact.Yes, Service: "Running"} })
	}
	return s
}

func TestARestoreLeavesNoControlPlaneBehindWithTheOldEtcdsData(t *testing.T) {
	raise := "raise spec.controlPlane.count (now 3, which holds it back) in the TalosCluster to 5 until etcd is restored, or wipe it with " +
		"'talosctl -n 10.0.0.15 -e 10.0.0.15 reset --graceful=false --wipe-mode system-disk', or power it off " +
		"permanently, then sign a restore with --without"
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
			decidetest.ChangeSeen(s, "cp-5", func(seen *core.Seen) { seen.Mode, seen.Etcd = talos.ModeMaintenance, talos.EtcdObservation{} })
		}, "", 4, false},
		"one that is held has no data": {func(s ops.Situation, _ *schema.RestoreOperation) {
			decidetest.ChangeSeen(s, "cp-5", func(seen *core.Seen) { seen.Etcd.Data = fact.No })
		}, "", 4, false},
		"one that is held may have data or not": {func(s ops.Situation, _ *schema.RestoreOperation) {
			decidetest.ChangeSeen(s, "cp-5", func(seen *core.Seen) { seen.Etcd.Data = fact.Unknown })
		}, "cannot tell whether cp-5 has etcd data", 0, false},
		"of one that is held nothing but its UUID was read": {func(s ops.Situation, _ *schema.RestoreOperation) {
			decidetest.ChangeSeen(s, "cp-5", func(seen *core.Seen) { seen.Mode, seen.Etcd = talos.ModeUnknown, talos.EtcdObservation{} })
		}, "cannot tell whether cp-5 has etcd data", 0, false},
		"one that is held gives no answer": {func(s ops.Situation, _ *schema.RestoreOperation) { decidetest.SilenceMachine(s, "cp-5") },
			"cp-5 is unreachable and was last seen as etcd member 00000000000000a5", 0, false},
		"one that is held is off for good, as it was signed": {func(s ops.Situation, spec *schema.RestoreOperation) {
			decidetest.SilenceMachine(s, "cp-5")
			gone(spec, "uuid-cp-5")
		}, "", 4, false},
		"one that is held is said to be off for good, and answers": {func(_ ops.Situation, spec *schema.RestoreOperation) { gone(spec, "uuid-cp-5") },
			"the operation declares cp-5 permanently down, but it responds", 0, false},
		"another machine was signed to be off for good": {func(s ops.Situation, spec *schema.RestoreOperation) {
			decidetest.SilenceMachine(s, "cp-5")
			gone(spec, "other")
		}, "excludes cp-5 with UUID other", 0, false},
		"one that is held gives no answer and never was a member": {func(s ops.Situation, _ *schema.RestoreOperation) {
			s.In.State.Machines["cp-5"].MemberID = ""
			decidetest.SilenceMachine(s, "cp-5")
		}, "", 4, false},
		"one whose approval was taken back has data": {func(s ops.Situation, spec *schema.RestoreOperation) {
			s.In.Cluster.Object.Spec.ControlPlane.Count = 5
			s.In.Cluster.Machines[4].Spec.Approved = false
			unsigned(spec)
			decidetest.LookAgain(s)
		}, "cp-5 has etcd data, and the restore does not include it, so the old etcd could keep running there; approve it until etcd is restored, or wipe it", 0, false},
		"one that Git has no more was a member, and gives no answer": {func(s ops.Situation, _ *schema.RestoreOperation) {
			s.In.Cluster.Object.Spec.ControlPlane.Count = 5
			s.In.State.Machines["old"] = &clusterstate.MachineState{Managed: true, Role: "controlplane", UUID: "uuid-old", Address: "10.0.0.19", MemberID: "a9"}
		}, "old is unreachable and was last seen as etcd member a9, and old (10.0.0.19, UUID uuid-old) is no longer in Git, so the old etcd could keep running there; " +
			"wipe it with 'talosctl -n 10.0.0.19 -e 10.0.0.19 reset --graceful=false --wipe-mode system-disk', or add its YAML back", 0, false},
		"one that Git has no more holds data": {func(s ops.Situation, spec *schema.RestoreOperation) {
			delete(spec.ControlPlanes, "cp-5")
			s.In.Cluster.Machines = s.In.Cluster.Machines[:4]
			memory := s.In.State.Machines["cp-5"]
			memory.Role, memory.UUID, memory.MemberID = "controlplane", "uuid-cp-5", ""
		}, "cp-5 has etcd data, and cp-5 (, UUID uuid-cp-5) is no longer in Git", 0, false},
		"one that Git has no more was wiped": {func(s ops.Situation, _ *schema.RestoreOperation) {
			s.In.Cluster.Object.Spec.ControlPlane.Count = 5
			s.In.State.Machines["old"] = &clusterstate.MachineState{Managed: true, Role: "controlplane", UUID: "uuid-old", Address: "10.0.0.19", MemberID: "a9"}
			s.In.Seen["old"] = core.Seen{Observation: talos.Observation{Mode: talos.ModeMaintenance, UUID: "uuid-old"}}
		}, "", 5, false},
		"discovery knows one that nobody else knows": {func(s ops.Situation, _ *schema.RestoreOperation) {
			s.In.Cluster.Object.Spec.ControlPlane.Count = 5
			decidetest.ChangeSeen(s, "cp-1", func(seen *core.Seen) {
				seen.Discovery = []talos.DiscoveredMember{{Name: "cp-2", Addresses: []string{"10.0.0.12"}, MachineType: "controlplane"},
					{Name: "w-9", Addresses: []string{"10.0.0.59"}, MachineType: "worker"}, {Name: "x-1", Addresses: []string{"10.0.0.91"}, MachineType: "controlplane"}}
			})
		}, "discovery lists x-1 (10.0.0.91) as a control plane that is not in Git or in the state", 0, false},
		"discovery knows another address of one that gives no answer": {func(s ops.Situation, spec *schema.RestoreOperation) {
			s.In.Cluster.Object.Spec.ControlPlane.Count = 5
			s.In.State.Machines["cp-5"].Hostname = "talos-five"
			decidetest.SilenceMachine(s, "cp-5")
			gone(spec, "uuid-cp-5")
			decidetest.ChangeSeen(s, "cp-1", func(seen *core.Seen) {
				seen.Discovery = []talos.DiscoveredMember{{Name: "talos-five", Addresses: []string{"192.0.2.5"}, MachineType: "controlplane"}}
			})
		}, "", 4, false},
		"a removal that is not over has data left": {func(s ops.Situation, _ *schema.RestoreOperation) {
			s.In.State.Operations = []*clusterstate.OperationState{{Name: "out", Target: "cp-5", Action: schema.ActionRemove, Left: true, Phase: clusterstate.OperationPaused}}
			decidetest.LookAgain(s)
		}, "finish or cancel its removal (out)", 0, false},
		"a removal that is not over has nothing left": {func(s ops.Situation, _ *schema.RestoreOperation) {
			s.In.State.Operations = []*clusterstate.OperationState{{Name: "out", Target: "cp-5", Action: schema.ActionRemove, Left: true, Phase: clusterstate.OperationPaused}}
			decidetest.ChangeSeen(s, "cp-5", func(seen *core.Seen) { seen.Etcd.Data = fact.No })
		}, "out is removing cp-5, which this operation names; let it finish or cancel it, then cancel this operation, then sign a new operation", 0, true},
	} {
		t.Run(name, func(t *testing.T) {
			s := shrunk()
			test.change(s, s.Spec.EtcdRestore)
			decidetest.LookAgain(s)
			refuse, _ := ops.RefuseRestore(s)
			if test.atOnce {
				require.Contains(t, display.Text(refuse), test.says)
				return
			}
			require.Empty(t, display.Text(refuse), "etcd gives no list: another look is waited for")
			s.Op.Step, s.Op.StepSince = ops.StepLooking, s.In.Now.Add(-s.In.Timing.Patience+time.Second)
			require.NotEmpty(t, display.Text(ops.NextRestore(s).Wait))
			s.Op.Sent, s.Plan.Backups = nil, nil // That decision is not stored.
			s.Op.StepSince = s.In.Now.Add(-s.In.Timing.Patience)
			m := ops.NextRestore(s)
			if test.says != "" {
				require.Contains(t, display.Text(m.Pause), ops.NothingChanged)
				require.Contains(t, display.Text(m.Pause), test.says)
				require.Nil(t, s.Plan.Restore)
				return
			}
			require.Empty(t, display.Text(m.Pause))
			storeRequested(s)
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
	require.Contains(t, display.Text(refuse), "no control plane returns a member list")

	s.Op.Step, s.Op.StepSince = ops.StepLooking, s.In.Now.Add(-s.In.Timing.Patience)
	require.Contains(t, display.Text(ops.NextRestore(s).Pause), "raise spec.controlPlane.count (now 3, which holds it back) in the TalosCluster to 5")
	require.Nil(t, s.Plan.Restore)

	s.In.Cluster.Object.Spec.ControlPlane.Count = 5
	decidetest.LookAgain(s)
	s.Op.Step, s.Op.Pause = ops.StepLooking, 1
	require.Empty(t, display.Text(ops.NextRestore(s).Pause))
	storeRequested(s)
	require.Len(t, s.Plan.Restore.Machines, 5)

	var members []talos.EtcdMember
	for n, m := range s.In.Cluster.Machines {
		members = append(members, talos.EtcdMember{ID: uint64(n + 1), Name: m.Metadata.Name, PeerURLs: []string{"https://" + m.Spec.Endpoint + ":2380"}})
	}
	for _, member := range members {
		decidetest.ChangeSeen(s, member.Name, func(seen *core.Seen) {
			seen.Etcd = talos.EtcdObservation{Data: fact.Yes, Service: "Running", ServiceHealthy: fact.Yes, MemberID: member.ID, Leader: 1, Members: members}
		})
	}
	s.In.Cluster.Object.Spec.ControlPlane.Count = 3
	decidetest.LookAgain(s)
	require.Contains(t, display.Cause(s.Decision.Held["cp-5"]), "count is 3")
	refuse, wait := ops.RefuseRemove(remove)
	require.Empty(t, display.Text(refuse)+display.Text(wait))
}

func TestRestore_SignedTarget(t *testing.T) {
	for name, test := range map[string]struct {
		target, own     string
		unhealthy       bool
		holder, refusal string
	}{
		"a follower":                   {target: "cp-3", holder: "cp-2"},
		"the leader is not the holder": {target: "cp-2", holder: "cp-1"},
		"the agent's machine":          {target: "cp-3", own: "cp-3", holder: "cp-2"},
		"all are wiped":                {target: "cp-3", own: "cp-1", unhealthy: true},
		"the agent would reboot":       {target: "cp-3", own: "cp-1", refusal: "the agent runs on cp-1"},
		"the agent would be wiped":     {target: "cp-3", own: "cp-3", unhealthy: true, refusal: "the agent runs on it"},
		"not a control plane":          {target: "w-1", refusal: "not one of the control planes"},
	} {
		t.Run(name, func(t *testing.T) {
			s := decidetest.Restorable()
			s.Spec.EtcdRestore.Target, s.In.NodeName = test.target, test.own
			if test.unhealthy {
				decidetest.ChangeSeen(s, "cp-2", func(seen *core.Seen) { seen.Etcd.ServiceHealthy = fact.No })
			}
			if test.refusal != "" {
				require.Contains(t, display.Text(s.RefuseRestore()), test.refusal)
				refuse, _ := ops.RefuseRestore(s)
				require.Equal(t, test.unhealthy, refuse == diag.None, "an unhealthy etcd is waited for first")
				return
			}
			require.Empty(t, display.Text(s.RefuseRestore()))
			way, _ := s.Way()
			require.Equal(t, []string{test.target, test.holder}, []string{way.Target, way.Holder})
		})
	}
}

func TestRestore_SignedTargetIsNeverReplaced(t *testing.T) {
	m := &recovery.Marker{Machines: []recovery.Machine{{Name: "cp-1"}, {Name: "cp-2"}}, Target: "cp-1"}
	require.NoError(t, ops.SettleTarget(m, "cp-1", "cp-2", nil))
	require.ErrorContains(t, ops.SettleTarget(m, "cp-1", "cp-1", nil), "--target cp-2")
}

func TestWhenARestoreCanBeCancelled(t *testing.T) {
	for name, test := range map[string]struct {
		op    clusterstate.OperationState
		says  string
		turns bool
	}{
		"while others leave":                  {op: clusterstate.OperationState{Phase: clusterstate.OperationRunning, Marked: true, Undo: "rejoin"}, turns: true},
		"paused while others leave":           {op: clusterstate.OperationState{Phase: clusterstate.OperationPaused, Pause: 1, Marked: true, Undo: "rejoin"}, turns: true},
		"after etcd has recovered":            {op: clusterstate.OperationState{Phase: clusterstate.OperationRunning, Marked: true, Undo: "end"}, turns: true},
		"once the first wipe was begun":       {op: clusterstate.OperationState{Phase: clusterstate.OperationRunning, Marked: true}, says: "etcd has not recovered yet; let it continue"},
		"paused, the first wipe being begun":  {op: clusterstate.OperationState{Phase: clusterstate.OperationPaused, Marked: true}, says: "etcd has not recovered yet; let it continue"},
		"it is cancelled already":             {op: clusterstate.OperationState{Phase: clusterstate.OperationRunning, Marked: true, Undo: "rejoin", Cancelling: true}, says: "is already being cancelled"},
		"it is cancelled already, and paused": {op: clusterstate.OperationState{Phase: clusterstate.OperationPaused, Marked: true, Undo: "rejoin", Cancelling: true}, says: "resume it to finish the cancellation"},
		"it may have written its marker":      {op: clusterstate.OperationState{Phase: clusterstate.OperationRunning, Sent: map[string]int{ops.SentRestore: 1}}, says: "can no longer be cancelled"},
	} {
		t.Run(name, func(t *testing.T) {
			s := decidetest.Restorable()
			s.In.Operations = &core.Operations{}
			op := test.op
			op.Name, op.Digest, op.Kind, op.AcceptedAt = "restore", "d1", string(schema.OperationEtcdRestore), time.Unix(1, 0)
			control := &clusterstate.OperationState{Name: "stop-it", Digest: "d2", Phase: clusterstate.OperationRunning}
			s.Next.Operations = []*clusterstate.OperationState{&op, control}
			s.Next.Lock = &clusterstate.Lock{Holder: core.OperationLock("d1")}
			ops.Control(s.Decision, control, schema.OperationSpec{Kind: schema.OperationCancel, Cancel: &schema.CancelOperation{Operation: "restore", Digest: "d1"}})
			require.Equal(t, core.OperationLock("d1"), s.Next.Lock.Holder, "the lock stays with the restore")
			if !test.turns {
				require.Equal(t, clusterstate.OperationRefused, control.Phase)
				require.Contains(t, display.Text(control.Message), test.says)
				require.Equal(t, test.op.Cancelling, op.Cancelling)
				return
			}
			require.Equal(t, clusterstate.OperationCompleted, control.Phase, display.Text(control.Message))
			require.True(t, op.Cancelling)
			require.Equal(t, clusterstate.OperationRunning, op.Phase)

			// What the restore's next steps find.
			s.Op, op.Step = &op, "leaving"
			s.In.Restore = &core.RestoreView{Digest: "d1", Pause: op.Pause, Marked: true, Done: true, Cancelled: true, Say: "every control plane is a member of the old etcd",
				Cordons: map[string]clusterstate.Evacuation{"cp-1": {NodeUID: "uid", Owner: "recover:1", Cordoned: true}}}
			m := ops.NextRestore(s)
			ops.ApplyMove(s.Decision, &op, ops.Procedure{}, m)
			require.Equal(t, clusterstate.OperationCancelled, op.Phase)
			require.Nil(t, s.Next.Lock)
			require.Equal(t, "cp-1", s.Next.Cordons[0].Machine)
			require.Nil(t, s.Next.LastRestore)
		})
	}
}
