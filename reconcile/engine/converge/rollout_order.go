package converge

import (
	"cmp"
	"slices"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/handover"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/trial"
	"ichor.maesh.dev/reconcile/engine/virtualip"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// The order of a rollout. In each role, live changes go before those with a reboot, because try mode
// is the safer test of the settings that they share.
const (
	affectedTurn = iota // it holds all others, and the change may repair it
	liveControlPlaneTurn
	liveVIPTurn // late, so that the virtual IP and etcd's leadership can move to a machine that has the change
	controlPlaneTurn
	vipTurn
	leaderTurn            // late, so that etcd holds one election
	agentControlPlaneTurn // last in its role, because its reboot interrupts the rollout
	lastManagerTurn       // the others must show that their controller managers work
	LiveWorkerTurn
	cordonedTurn // already unavailable, so every other worker may be waiting for it
	WorkerTurn
	agentWorkerTurn
	strandingTurn // another machine must first be able to take its pods
)

// sortRollout orders machines by turn. They must already be sorted by name.
func sortRollout(d *steps.Decision, machines []*schema.TalosMachine) {
	turns := make(map[*schema.TalosMachine]int, len(machines))
	for _, m := range machines {
		turns[m] = TurnOf(d.In, d.Next, m)
	}
	trial.BusiestFirst(d.Next, machines)
	slices.SortStableFunc(machines, func(a, b *schema.TalosMachine) int { return cmp.Compare(turns[a], turns[b]) })
	if !mixesManagerChanges(d, machines) {
		handover.Reorder(d, machines, func(name string) bool { return d.In.Seen[name].Config.ChangesManager })
	}
}

// mixesManagerChanges reports whether some controller managers change live, and others with a reboot.
// The live changes then stay first, because the last of them would otherwise wait for that reboot.
func mixesManagerChanges(d *steps.Decision, machines []*schema.TalosMachine) bool {
	needsReboot := map[bool]bool{}
	for _, m := range machines {
		if view := d.In.Seen[m.Metadata.Name].Config; view.ChangesManager {
			needsReboot[view.NeedsReboot] = true
		}
	}
	return len(needsReboot) > 1
}

func TurnOf(in *core.Input, s *clusterstate.State, m *schema.TalosMachine) int {
	seen, _ := in.Observed(m.Metadata.Name)
	switch {
	case trial.WouldStrand(s.Trial, m.Metadata.Name):
		return strandingTurn
	case core.Affected(s, m.Metadata.Name):
		return affectedTurn
	case handover.HasLastManager(s, m.Metadata.Name):
		return lastManagerTurn
	case !seen.Config.NeedsReboot:
		return liveTurn(m, seen)
	case m.Metadata.Name == s.AgentOn && core.IsControlPlane(m):
		return agentControlPlaneTurn
	case m.Metadata.Name == s.AgentOn:
		return agentWorkerTurn
	case seen.Etcd.MemberID != 0 && seen.Etcd.MemberID == seen.Etcd.Leader:
		return leaderTurn
	case virtualip.HeldBy(seen) != "":
		return vipTurn
	case core.IsControlPlane(m):
		return controlPlaneTurn
	case seen.Unschedulable == fact.Yes:
		return cordonedTurn
	}
	return WorkerTurn
}

func liveTurn(m *schema.TalosMachine, seen core.Seen) int {
	switch {
	case virtualip.HeldBy(seen) != "", seen.Config.RestartsEtcd && seen.Leads():
		return liveVIPTurn
	case core.IsControlPlane(m):
		return liveControlPlaneTurn
	}
	return LiveWorkerTurn
}
