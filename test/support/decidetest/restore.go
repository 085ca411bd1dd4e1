package decidetest

import (
	"time"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

// Restorable is a restore of three healthy control planes of which cp-2 leads.
func Restorable() ops.Situation {
	no := false
	cluster := &schema.TalosCluster{Metadata: schema.ObjectMeta{Name: "prod"}}
	cluster.Spec.ControlPlane.Count, cluster.Spec.ControlPlane.Schedulable = 3, &no
	in := &core.Input{Cluster: core.Cluster{Object: cluster, Commit: "c1"}, Seen: map[string]core.Seen{}, State: &clusterstate.State{}, Now: time.Date(2026, 11, 30, 3, 0, 0, 0, time.UTC), Timing: core.DefaultTiming(), RecoverFlags: "--state s3://ichor/prod"}
	in.Cluster.Backups = []*schema.TalosEtcdBackup{{Metadata: schema.ObjectMeta{Name: "hourly"}}}
	spec := &schema.RestoreOperation{BackupRef: schema.NameRef{Name: "hourly"}, Snapshot: schema.SnapshotRef{Name: "etcd-20261129T100000Z.snapshot.age"}, Confirm: "prod",
		ControlPlanes: map[string]string{}}
	next := &clusterstate.State{Machines: map[string]*clusterstate.MachineState{}}
	var members []talos.EtcdMember
	for n, name := range []string{"cp-1", "cp-2", "cp-3"} {
		m := &schema.TalosMachine{Metadata: schema.ObjectMeta{Name: name}}
		m.Spec.Role, m.Spec.Approved, m.Spec.UUID, m.Spec.Endpoint = schema.RoleControlPlane, true, "uuid-"+name, "10.0.0.1"+name[3:]
		in.Cluster.Machines = append(in.Cluster.Machines, m)
		spec.ControlPlanes[name] = m.Spec.UUID
		next.Machines[name] = &clusterstate.MachineState{Managed: true}
		members = append(members, talos.EtcdMember{ID: uint64(n + 1), Name: name, PeerURLs: []string{"https://" + m.Spec.Endpoint + ":2380"}})
	}
	for n, name := range []string{"cp-1", "cp-2", "cp-3"} {
		seen := core.Seen{Observation: talos.Observation{Mode: talos.ModeConfigured, UUID: "uuid-" + name, Hostname: name, BootID: "boot", Stage: "running", Ready: true}, Config: core.ConfigView{Active: "d"}}
		seen.Etcd = talos.EtcdObservation{Data: fact.Yes, Service: "Running", ServiceHealthy: fact.Yes, MemberID: uint64(n + 1), Leader: 2, Members: members}
		in.Seen[name] = seen
	}
	s := ops.Situation{Decision: &steps.Decision{In: in, Next: next, Verdicts: map[string]core.Verdict{}}, Op: &clusterstate.OperationState{Digest: "d1", ExpiresAt: in.Now.Add(24 * time.Hour)}, Spec: schema.OperationSpec{EtcdRestore: spec}}
	LookAgain(s)
	return s
}

// LookAgain looks at the machines anew.
func LookAgain(s ops.Situation) {
	s.Decision.Etcd = core.ViewEtcd(s.In)
	s.Decision.Held = steps.Hold(s.In, s.Etcd)
	s.Decision.Wanted = steps.WantedControlPlanes(s.In, s.Decision.Held)
	s.Decision.UnknownMembers = steps.UnknownMembers(s.In, s.Etcd)
}

func SilenceMachine(s ops.Situation, names ...string) {
	for _, name := range names {
		s.In.Seen[name] = core.Seen{Observation: talos.Observation{Problem: "connection refused"}}
	}
	LookAgain(s)
}

func ChangeSeen(s ops.Situation, name string, change func(*core.Seen)) {
	seen := s.In.Seen[name]
	change(&seen)
	s.In.Seen[name] = seen
	LookAgain(s)
}
