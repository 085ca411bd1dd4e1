package reconcile

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/ops"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// restorable is a restore of three healthy control planes of which cp-2 leads.
func restorable() ops.Situation {
	no := false
	cluster := &schema.TalosCluster{Metadata: schema.ObjectMeta{Name: "prod"}}
	cluster.Spec.ControlPlane.Count, cluster.Spec.ControlPlane.Schedulable = 3, &no
	in := &core.Input{Cluster: Cluster{Object: cluster, Commit: "c1"}, Seen: map[string]Seen{}, State: &statefile.State{}, Now: time.Date(2026, 11, 30, 3, 0, 0, 0, time.UTC), Timing: core.DefaultTiming(), RecoverFlags: "--state s3://ichor/prod"}
	in.Cluster.Backups = []*schema.TalosEtcdBackup{{Metadata: schema.ObjectMeta{Name: "hourly"}}}
	spec := &schema.RestoreOperation{BackupRef: schema.NameRef{Name: "hourly"}, Snapshot: schema.SnapshotRef{Name: "etcd-20261129T100000Z.snapshot.age"}, Confirm: "prod",
		ControlPlanes: map[string]string{}}
	next := &statefile.State{Machines: map[string]*statefile.MachineState{}}
	var members []talos.EtcdMember
	for n, name := range []string{"cp-1", "cp-2", "cp-3"} {
		m := &schema.TalosMachine{Metadata: schema.ObjectMeta{Name: name}}
		m.Spec.Role, m.Spec.Approved, m.Spec.UUID, m.Spec.Endpoint = schema.RoleControlPlane, true, "uuid-"+name, "10.0.0.1"+name[3:]
		in.Cluster.Machines = append(in.Cluster.Machines, m)
		spec.ControlPlanes[name] = m.Spec.UUID
		next.Machines[name] = &statefile.MachineState{Managed: true}
		members = append(members, talos.EtcdMember{ID: uint64(n + 1), Name: name, PeerURLs: []string{"https://" + m.Spec.Endpoint + ":2380"}})
	}
	for n, name := range []string{"cp-1", "cp-2", "cp-3"} {
		seen := Seen{Observation: talos.Observation{Mode: talos.ModeConfigured, UUID: "uuid-" + name, Hostname: name, BootID: "boot", Stage: "running", Ready: true}, Config: ConfigView{Active: "d"}}
		seen.Etcd = talos.EtcdObservation{Data: talos.Yes, Service: "Running", ServiceHealthy: talos.Yes, MemberID: uint64(n + 1), Leader: 2, Members: members}
		in.Seen[name] = seen
	}
	s := ops.Situation{Decision: &steps.Decision{In: in, Next: next, Verdicts: map[string]core.Verdict{}}, Op: &statefile.OperationState{Digest: "d1"}, Spec: schema.OperationSpec{EtcdRestore: spec}}
	again(s)
	return s
}

// again looks at the machines anew.
func again(s ops.Situation) {
	s.Decision.Etcd = core.ViewEtcd(s.In)
	s.Decision.Held = steps.Hold(s.In, s.Etcd)
	s.Decision.Wanted = steps.WantedControlPlanes(s.In, s.Decision.Held)
	s.Decision.UnknownMembers = steps.UnknownMembers(s.In, s.Etcd)
}

func silenceMachine(s ops.Situation, names ...string) {
	for _, name := range names {
		s.In.Seen[name] = Seen{Observation: talos.Observation{Problem: "connection refused"}}
	}
	again(s)
}

func change(s ops.Situation, name string, change func(*Seen)) {
	seen := s.In.Seen[name]
	change(&seen)
	s.In.Seen[name] = seen
	again(s)
}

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
			again(s)
		}, "not a desired control plane"},
		"one doesn't answer": {func(s ops.Situation, _ *schema.RestoreOperation) { silenceMachine(s, "cp-3") }, "sign a restore with --without if it is permanently down"},
		"one that is gone for good is on": {func(_ ops.Situation, spec *schema.RestoreOperation) {
			spec.Without = map[string]string{"cp-3": "uuid-cp-3"}
		}, "declares cp-3 permanently down, but it responds"},
		"one may hold data or not": {func(s ops.Situation, _ *schema.RestoreOperation) {
			change(s, "cp-3", func(seen *Seen) { seen.Etcd.Data = talos.Unknown })
		}, "cannot tell whether cp-3 has etcd data"},
		"one is somebody else's": {func(s ops.Situation, _ *schema.RestoreOperation) { s.Next.Machines["cp-3"].Managed = false }, "cp-3 is not managed by this Ichor instance"},
		"pods may run on control planes": {func(s ops.Situation, _ *schema.RestoreOperation) {
			s.In.Cluster.Object.Spec.ControlPlane.Schedulable = nil
		}, "sign it with localDataLoss: accepted"},
		"a stranger is a member": {func(s ops.Situation, _ *schema.RestoreOperation) {
			change(s, "cp-1", func(seen *Seen) {
				seen.Etcd.Members = append(append([]talos.EtcdMember{}, seen.Etcd.Members...), talos.EtcdMember{ID: 9, Name: "x"})
			})
			silenceMachine(s, "cp-2", "cp-3")
		}, "would keep the old etcd running; remove them first"},
		"the agent's own etcd may live alone": {func(s ops.Situation, spec *schema.RestoreOperation) {
			s.In.NodeName = "cp-1"
			for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
				change(s, name, func(seen *Seen) { seen.Etcd.Members = nil })
			}
		}, "as a second cluster; stop the agent and run this on another machine: ichor restore --recover-cluster --cluster prod --backup hourly --snapshot etcd-20261129T100000Z.snapshot.age --wipe cp-1 --wipe cp-2 --wipe cp-3 --state s3://ichor/prod"},
		"the agent is on the only one": {func(s ops.Situation, spec *schema.RestoreOperation) {
			s.In.NodeName = "cp-1"
			s.In.Cluster.Machines = s.In.Cluster.Machines[:1]
			spec.ControlPlanes = map[string]string{"cp-1": "uuid-cp-1"}
			change(s, "cp-1", func(seen *Seen) { seen.Etcd.Members = seen.Etcd.Members[:1] })
		}, "and would be wiped with it; stop the agent and run this on another machine: ichor restore --recover-cluster --cluster prod --backup hourly --snapshot etcd-20261129T100000Z.snapshot.age --wipe cp-1 --state s3://ichor/prod"},
	} {
		t.Run(name, func(t *testing.T) {
			s := restorable()
			refuse, _ := ops.RefuseRestore(s)
			require.Empty(t, refuse, "before it is spoilt")
			test.spoil(s, s.Spec.EtcdRestore)
			refuse = s.RefuseRestore()
			require.Contains(t, refuse, test.says)
			require.Contains(t, refuse, ops.NothingChanged)
		})
	}
}

// configured adds a control plane that is not approved any more, got its config, and holds no data.
func configured(s ops.Situation, name string) {
	m := &schema.TalosMachine{Metadata: schema.ObjectMeta{Name: name}}
	m.Spec.Role, m.Spec.UUID, m.Spec.Endpoint = schema.RoleControlPlane, "uuid-"+name, "10.0.0.14"
	s.In.Cluster.Machines = append(s.In.Cluster.Machines, m)
	if s.In.State.Machines == nil {
		s.In.State.Machines = map[string]*statefile.MachineState{}
	}
	s.In.State.Machines[name] = &statefile.MachineState{Managed: true}
	seen := s.In.Seen["cp-3"]
	seen.UUID, seen.Hostname, seen.Stage, seen.Etcd = m.Spec.UUID, name, "running", talos.EtcdObservation{Data: talos.No}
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
		"one doesn't answer": {func(s ops.Situation) { silenceMachine(s, "cp-3") }, "cp-3 (10.0.0.13) is unreachable", "sign a restore with --without if it is permanently down"},
		"one may hold data or not": {func(s ops.Situation) { change(s, "cp-3", func(seen *Seen) { seen.Etcd.Data = talos.Unknown }) },
			"cannot tell whether cp-3 has etcd data", "cannot tell whether cp-3 has etcd data"},
		"etcd gives no list": {func(s ops.Situation) {
			for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
				change(s, name, func(seen *Seen) { seen.Etcd.Members = nil })
			}
		}, "etcd is not healthy (no control plane returned a member list within 10s)", ""},
		"a member is not healthy": {func(s ops.Situation) { change(s, "cp-2", func(seen *Seen) { seen.Etcd.ServiceHealthy = talos.No }) },
			"etcd is not healthy (cp-2 is an unhealthy member)", ""},
		"one that got its config and is approved no more boots": {func(s ops.Situation) { configured(s, "cp-4"); delete(s.In.Seen, "cp-4") },
			"cp-4 is configured but unreachable, and may be about to join the old etcd", "gentle"},
		"one that got its config and is approved no more has no data yet": {func(s ops.Situation) { configured(s, "cp-4") },
			"cp-4 is configured and may be about to join the old etcd (it is running)", "gentle"},
	} {
		t.Run(name, func(t *testing.T) {
			s := restorable()
			test.spoil(s)
			refuse, wait := ops.RefuseRestore(s)
			require.Empty(t, refuse+wait, "it begins, which changes nothing")
			s.Op.Step, s.Op.StepSince = ops.StepPreparing, s.In.Now.Add(-time.Hour)
			m := ops.NextRestore(s)
			require.Contains(t, m.Wait, test.waits)
			require.Equal(t, ops.StepLooking, m.Step, "however long it was prepared before")
			require.Nil(t, s.Plan.Restore)

			s.Op.Step, s.Op.StepSince = m.Step, s.In.Now.Add(-s.In.Timing.Patience+time.Second)
			require.Contains(t, ops.NextRestore(s).Wait, test.waits)
			s.Op.StepSince = s.In.Now.Add(-s.In.Timing.Patience)
			m = ops.NextRestore(s)
			if test.after == "gentle" {
				require.Empty(t, m.Pause, "it may be off for good")
				way, why := s.Way()
				require.Empty(t, why)
				require.NotEmpty(t, way.Holder)
				return
			}
			if test.after != "" {
				require.Contains(t, m.Pause, ops.NothingChanged)
				require.Contains(t, m.Pause, test.after)
				return
			}
			require.Empty(t, m.Pause)
			way, _ := s.Way()
			require.Empty(t, way.Holder)
		})
	}
	t.Run("what no look changes is refused at once", func(t *testing.T) {
		s := restorable()
		silenceMachine(s, "cp-3")
		s.Spec.EtcdRestore.Confirm = "staging"
		require.Contains(t, ops.NextRestore(s).Pause, "a restore must set confirm: prod")
		s = restorable()
		s.Spec.EtcdRestore.ControlPlanes["cp-3"] = "other"
		change(s, "cp-2", func(seen *Seen) { seen.Etcd.ServiceHealthy = talos.No })
		require.Contains(t, ops.NextRestore(s).Pause, "Git declares uuid-cp-3")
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
			change(s, "cp-3", func(seen *Seen) { seen.Etcd.Learner = true; seen.Etcd.ServiceHealthy = talos.No })
		}, "cp-1", "", 3},
		"one is off for good: the others are wiped": {func(s ops.Situation, spec *schema.RestoreOperation) {
			silenceMachine(s, "cp-3")
			delete(spec.ControlPlanes, "cp-3")
			spec.Without = map[string]string{"cp-3": "uuid-cp-3"}
		}, "cp-1", "", 2},
		"etcd doesn't answer any more: all are wiped": {func(s ops.Situation, _ *schema.RestoreOperation) {
			for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
				change(s, name, func(seen *Seen) { seen.Etcd.Members = nil })
			}
		}, "cp-1", "", 3},
		"all are wiped, and the agent runs on the first": {func(s ops.Situation, spec *schema.RestoreOperation) {
			s.In.NodeName = "cp-1"
			for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
				change(s, name, func(seen *Seen) { seen.Etcd.Members = nil })
				s.Next.Machines[name].MemberID = "1"
			}
			require.Empty(t, s.RefuseRestore())
		}, "cp-2", "", 3},
	} {
		t.Run(name, func(t *testing.T) {
			s := restorable()
			test.change(s, s.Spec.EtcdRestore)
			way, why := s.Way()
			require.Empty(t, why)
			require.Equal(t, []string{test.target, test.holder}, []string{way.Target, way.Holder})
			require.Len(t, way.Machines, test.machines)
		})
	}
}

func TestARestoreSaysHowItStandsAndKeepsItsLockPastItsMarker(t *testing.T) {
	for name, test := range map[string]struct {
		view          RestoreView
		marked        bool
		wait, pause   string
		done, ordered bool
	}{
		"it is on its way":                 {RestoreView{Marked: true, Step: "leaving", Say: "cp-1 leaves"}, true, "cp-1 leaves", "", false, true},
		"a failure before the marker":      {RestoreView{Problem: "no such snapshot"}, false, "", "nothing was changed: no such snapshot", false, false},
		"a failure past the marker":        {RestoreView{Marked: true, Problem: "cp-2 is lost; end it by hand"}, true, "", "cp-2 is lost; end it by hand", false, false},
		"it is over":                       {RestoreView{Marked: true, Done: true, Say: "etcd is restored"}, true, "", "", true, false},
		"what is left of an earlier pause": {RestoreView{Pause: 7, Marked: true, Problem: "old"}, true, "downloading, decrypting and preparing snapshot etcd-20261129T100000Z.snapshot.age", "", false, true},
	} {
		t.Run(name, func(t *testing.T) {
			s := restorable()
			s.Op.Marked = test.marked
			test.view.Digest = s.Op.Digest
			s.In.Restore = &test.view
			m := ops.NextRestore(s)
			require.Contains(t, m.Wait, test.wait)
			require.Contains(t, m.Pause, test.pause)
			require.Equal(t, test.done, m.Done != "")
			require.Equal(t, test.ordered, s.Plan.Restore != nil)
			require.Equal(t, test.marked, s.Op.Marked)
			if m.Pause != "" {
				s.Next.Lock = &statefile.Lock{Holder: core.OperationLock(s.Op.Digest)}
				ops.Pause(s.Decision, s.Op, m.Pause)
				require.Equal(t, test.marked, s.Next.Lock != nil)
			}
		})
	}
}

func TestWhatAnAgentThatDiedMayHaveMarkedIsLookedForBeforeARestoreIsRefused(t *testing.T) {
	s := restorable()
	silenceMachine(s, "cp-3")
	s.Op.Step, s.Op.StepSince = ops.StepLooking, s.In.Now.Add(-time.Hour)
	m := ops.NextRestore(s)
	require.Contains(t, m.Pause, ops.NothingChanged, "nothing was begun: it is refused")
	require.Nil(t, s.Plan.Restore)

	s.Op.Sent = map[string]int{ops.SentRestore: 1}
	m = ops.NextRestore(s)
	require.Empty(t, m.Pause)
	require.NotNil(t, s.Plan.Restore)
	require.Contains(t, s.Plan.Restore.Refuse, "sign a restore with --without if it is permanently down")
	require.NotContains(t, s.Plan.Restore.Refuse, ops.NothingChanged)

	s.In.Restore = &RestoreView{Digest: s.Op.Digest, Problem: s.Plan.Restore.Refuse}
	m = ops.NextRestore(s)
	require.Contains(t, m.Pause, ops.NothingChanged, "there was no marker")
}

func TestTheMachineThatTheAgentRunsOnIsFoundByWhatItsNodeIsCalled(t *testing.T) {
	m := &schema.TalosMachine{Metadata: schema.ObjectMeta{Name: "cp-1"}}
	m.Spec.Hostname, m.Spec.Endpoint, m.Spec.UUID = "node-1", "10.0.0.11:50000", "uuid-cp-1"
	in := &core.Input{Cluster: Cluster{Machines: []*schema.TalosMachine{m}}, State: &statefile.State{Machines: map[string]*statefile.MachineState{"cp-1": {Hostname: "before-1"}}},
		Seen: map[string]Seen{"cp-1": {Observation: talos.Observation{UUID: "uuid-cp-1", Hostname: "talos-abc"}}}}
	for _, name := range []string{"cp-1", "node-1", "Node-1", "talos-abc", "before-1", "10.0.0.11"} {
		in.NodeName = name
		require.Equal(t, "cp-1", core.OwnMachine(in), name)
	}
	for _, name := range []string{"", "cp-2", "10.0.0.1"} {
		in.NodeName = name
		require.Empty(t, core.OwnMachine(in), name)
	}
}
