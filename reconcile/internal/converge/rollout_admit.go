package converge

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"ichor.maesh.dev/reconcile/internal/activity"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/reconcile/internal/upgrade"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
)

// mayNotRoll returns why a machine must not be changed now, or "".
func (f *roller) mayNotRoll(m *schema.TalosMachine) string {
	name := m.Metadata.Name
	seen, _ := f.In.Observed(name)
	switch queued, failed := f.Queued(activity.Rollout), firstRollback(f.Next); {
	case failed != nil && !rollsBack(f.Next, name):
		if _, responds := f.In.Observed(failed.Machine); !responds {
			return fmt.Sprintf("the change failed on %s, which is unreachable; revert the commit, or start or pause that machine", failed.Machine)
		}
		return fmt.Sprintf("the change failed on %s; %s", failed.Machine, fixTheCommit)
	case failed != nil && seen.Previous == nil: // An upgrade has started the rollback in this decision.
		return "its previous config is being rendered"
	case queued != "":
		return queued
	case f.In.QueuedOperation() != "":
		return fmt.Sprintf("operation %s runs first", f.In.QueuedOperation())
	case f.workloadHold(name) != "":
		return f.workloadHold(name)
	case upgrade.EtcdImageObjection(f.In, f.Next, name) != "":
		return upgrade.EtcdImageObjection(f.In, f.Next, name)
	case upgrade.TooOldForConfig(seen):
		return fmt.Sprintf("the config has documents that need Talos %s, and %s runs %s", seen.Config.NeedsTalos, name, seen.TalosVersion)
	case seen.Stage != "running" && seen.Stage != "booting":
		return fmt.Sprintf("%s is %s", name, cmp.Or(seen.Stage, "in an unknown stage"))
	case !core.IsControlPlane(m):
		return steps.TooManyWorkersDown(f.Decision, name, false)
	case f.Next.Bootstrap == nil:
		return ""
	case core.NeedsRepair(f.In, f.Next, name) && seen.Etcd.ServiceHealthy != talos.Yes && seen.Etcd.Members == nil:
		return "" // It is not part of a quorum, and its config may be the reason.
	case f.Next.Bootstrap.Done.IsZero():
		return "etcd is being bootstrapped"
	}
	members := f.Wanted
	if core.NeedsRepair(f.In, f.Next, name) {
		// The removal of a surplus member waits for this machine's API server, so it cannot go first.
		members = slices.Concat(members, slices.Sorted(maps.Values(f.Etcd.Machine)))
	}
	if ok, why := f.Etcd.Intact(members); !ok {
		return "control planes are changed only while etcd is healthy, but " + why + core.DeadMemberHint(f.In, f.Etcd) + surplusHint(f.In, f.Etcd, f.Wanted)
	}
	if seen.FoundAt != "" && f.Etcd.Voters() == 2 {
		return "changing its address could cost a two-member etcd its quorum; add a third control plane first"
	}
	// During an alarm, the removal of a surplus member waits for this change.
	if count := f.In.Cluster.Object.Spec.ControlPlane.Count; len(f.Etcd.Members) > count && !f.Etcd.ReadOnly() && !core.NeedsRepair(f.In, f.Next, name) {
		return fmt.Sprintf("etcd has %d members and count is %d; %s", len(f.Etcd.Members), count, core.FinishReplacement)
	}
	return core.OtherAPIServerDown(f.In, f.Next, f.Wanted, name)
}

// workloadHold is steps.WorkloadHold for a config. A repair is not held, nor is the call that stores
// the config which the machine already runs.
func (f *roller) workloadHold(name string) string {
	if len(f.Next.Workloads) == 0 || f.states[name] == configUnstored || f.repairs(name) {
		return ""
	}
	why, _ := steps.WorkloadHold(f.Decision, name)
	return why
}

// surplusHint returns the remedy for a member that is not desired while etcd refuses the writes
// that its removal needs.
func surplusHint(in *core.Input, etcd core.EtcdView, wanted []string) string {
	for _, name := range core.ControlPlaneNames(in) {
		if etcd.ReadOnly() && etcd.Holds(name) && !slices.Contains(wanted, name) {
			return fmt.Sprintf("; approve %s until etcd is repaired, and raise spec.controlPlane.count if that is necessary", name)
		}
	}
	return ""
}
