package converge

import (
	"cmp"
	"slices"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/handover"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/reconcile/internal/trial"
	"ichor.maesh.dev/reconcile/internal/virtualip"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// The order of a rollout. Changes without a reboot skip leaderTurn, cordonedTurn and agentTurn.
const (
	affectedTurn = iota // it holds all others, and the change may repair it
	controlPlaneTurn
	vipTurn         // so that the virtual IP moves once, to a machine that has the change
	leaderTurn      // last among the control planes, so that etcd holds one election
	lastManagerTurn // the others must show that their controller managers work
	cordonedTurn    // already unavailable, so every other worker may be waiting for it
	WorkerTurn
	agentTurn     // rebooting this machine interrupts the rollout
	strandingTurn // another machine must first be able to take its pods
)

// sortRollout orders machines by turn. They must already be sorted by name.
func sortRollout(d *steps.Decision, machines []*schema.TalosMachine) {
	turns := make(map[*schema.TalosMachine]int, len(machines))
	for _, m := range machines {
		turns[m] = TurnOf(d.In, d.Next, m)
	}
	slices.SortStableFunc(machines, func(a, b *schema.TalosMachine) int { return cmp.Compare(turns[a], turns[b]) })
	handover.Reorder(d, machines, func(name string) bool { return d.In.Seen[name].Config.ChangesManager })
}

func TurnOf(in *core.Input, s *statefile.State, m *schema.TalosMachine) int {
	seen, _ := in.Observed(m.Metadata.Name)
	switch reboots := seen.Config.NeedsReboot; {
	case trial.WouldStrand(s.Trial, m.Metadata.Name):
		return strandingTurn
	case core.Affected(s, m.Metadata.Name):
		return affectedTurn
	case handover.HasLastManager(s, m.Metadata.Name):
		return lastManagerTurn
	case reboots && m.Metadata.Name == s.AgentOn:
		return agentTurn
	case reboots && seen.Etcd.MemberID != 0 && seen.Etcd.MemberID == seen.Etcd.Leader:
		return leaderTurn
	case virtualip.HeldBy(seen) != "":
		return vipTurn
	case core.IsControlPlane(m):
		return controlPlaneTurn
	case reboots && seen.Unschedulable == talos.Yes:
		return cordonedTurn
	}
	return WorkerTurn
}

// outOfTurn returns why m must not overtake first, which has to wait. Overtaking is normally
// allowed: a dead control plane does not hold up the workers.
func outOfTurn(in *core.Input, s *statefile.State, controlPlanes []string, first, m *schema.TalosMachine) string {
	if m == first || core.RollingBack(s) || core.Unavailable(in, m, true) && TurnOf(in, s, m) != cordonedTurn {
		return ""
	}
	briefWait := slices.ContainsFunc(controlPlanes, func(name string) bool {
		seen, _ := in.Observed(name)
		record := s.Machines[name].Unhealthy
		return record != nil && core.RunsReady(seen) && in.Elapsed(core.UnhealthyMoment(name), record.Since) < in.Timing.ComeBack
	})
	if briefWait || TurnOf(in, s, m) == agentTurn {
		return first.Metadata.Name + " goes first"
	}
	return ""
}
