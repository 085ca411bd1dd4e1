// Package holdfixture has the stored records of a cluster whose rollout is held, for the tests of its displays.
package holdfixture

import (
	"fmt"
	"time"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
)

// The held commit, and the one before it.
var (
	Held = clusterstate.Commit{Hash: "711570397f718790a3c1d5e8b2f4096c7d8e9fa0", Subject: "Lower vm.max_map_count", Author: "Alice"}
	Good = clusterstate.Commit{Hash: "56e409806156cfa04b7e2d91c3a8f5e607b1d2c3", Subject: "Add two workers", Author: "Alice"}
)

const failure = "pod db-0 of StatefulSet shop/db is not ready on w-1: container db is in CrashLoopBackOff"

// State returns the cluster prod with five machines. Two pods have failed on w-1 for three minutes, and w-2 waits.
func State(now time.Time) *clusterstate.State {
	since := now.Add(-3 * time.Minute)
	s := &clusterstate.State{
		Cluster:  clusterstate.ClusterIdentity{Name: "prod", ID: "1f3a9c0d2b4e6f78"},
		Revision: clusterstate.RevisionState{Observed: Held.Hash, Applied: Held.Hash},
		Ready:    clusterstate.NewReadiness(clusterstate.Condition{Reason: "MachinesNotReady", Message: diag.New("2 of 5 machines are waiting or unhealthy"), Since: since}),
		Machines: map[string]*clusterstate.MachineState{},
		Backups: map[string]*clusterstate.BackupState{
			"hourly": {Ready: clusterstate.NewReadiness(clusterstate.Condition{Status: true, Reason: "Succeeded"}), LastSuccess: since},
		},
		Trial: &clusterstate.Trial{Phase: clusterstate.TrialWatching, Since: since, Commit: Held.Hash, Findings: []clusterstate.Finding{{
			Machine: "w-1", Kind: "StatefulSet", Name: "shop/db", Symptom: clusterstate.SymptomFails, Message: diag.New(failure),
			Phase: clusterstate.FindingOpen, Since: since, Commit: Held.Hash,
		}}},
	}
	for n, name := range []string{"cp-1", "cp-2", "cp-3", "w-1", "w-2"} {
		m := &clusterstate.MachineState{
			Role: "worker", Address: fmt.Sprintf("10.0.0.%d", 11+n), Managed: true, TalosVersion: "v1.13.6", Kubernetes: "v1.36.2",
			Ready: clusterstate.NewReadiness(clusterstate.Condition{Type: "Ready", Status: true, Reason: "Ready"}),
		}
		if n < 3 {
			m.Role = "controlplane"
			m.MemberID = fmt.Sprintf("8e9e05c52164694%d", n)
		}
		s.Machines[name] = m
	}
	s.Machines["w-1"].Ready = clusterstate.NewReadiness(clusterstate.Condition{Type: "Ready", Reason: "CheckingWorkloads", Message: diag.New("waiting for the workloads of w-1 to recover from its change: " + failure)})
	s.Machines["w-2"].Ready = clusterstate.NewReadiness(clusterstate.Condition{Type: "Ready", Reason: "ChangePending", Message: diag.New("the config of w-2 differs from Git; StatefulSet shop/db must recover first")})
	warning := clusterstate.Condition{Type: "WorkloadsWorse", Status: true, Reason: "WorkloadsWorse", Since: since.Add(2 * time.Minute)}
	warning.Message = diag.Newf("%s; commit %.12s goes no further until such a pod works on w-1", failure, Held.Hash).With(
		remedy.Revert, remedy.Correct,
		remedy.Edit(`set spec.rollout.workloads.accept to "%.12s"`, Held.Hash).When("to continue anyway"),
		remedy.Edit("add shop/db to spec.rollout.workloads.ignore").When("if the loss is intended on every machine"),
	)
	s.Machines["w-1"].WorkloadsWarned = warning.Since
	s.Machines["w-1"].Conditions = clusterstate.NewConditions([]clusterstate.Condition{warning})
	return s
}

// Heartbeat returns what a running agent publishes about that state.
func Heartbeat(now time.Time) statefile.Heartbeat {
	const cause = "container db is in CrashLoopBackOff"
	return statefile.Heartbeat{
		Lease: statefile.LeaseStatus{Held: true, Holder: "9b1deb4d3b7d4bad"}, RenewedAt: now,
		Runner: statefile.RunnerAgent, Branch: &clusterstate.Branch{Name: "main", Commits: []clusterstate.Commit{Held, Good}},
		Progress: statefile.Progress{
			Current: true, LastSuccess: &Good, HeldChanges: &statefile.HeldChanges{Held.Hash: {Held.Hash}},
			Changed: &statefile.ChangedSettings{Commits: []string{Held.Hash}, Machine: "w-1", Settings: []string{"machine.sysctls.vm.max_map_count: 1024 (was 262144)"}},
			Details: &clusterstate.Details{
				Deadlines: []clusterstate.Deadline{{Subject: "w-1", Step: "CheckingWorkloads", At: now.Add(7 * time.Minute)}},
				Workloads: []clusterstate.FailingWorkload{{
					Kind: "StatefulSet", Name: "shop/db", Ready: 2, Desired: 4, Machines: []string{"w-1"},
					Pods: []clusterstate.FailingPod{{Name: "db-0", Machine: "w-1", Cause: cause}, {Name: "db-2", Machine: "w-1", Cause: cause}},
				}},
			},
		},
	}
}
