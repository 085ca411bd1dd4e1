package status

import (
	"slices"

	"ichor.maesh.dev/kube/drain"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
)

// Work is the change that advances on a machine, in a few words.
type Work struct {
	// Step is what happens now, and Goal what the machine has once it is Ready again.
	Step, Goal string
	// Talos is the version that an upgrade installs.
	Talos string
}

// GoalTalos is the goal of a Talos upgrade, which may also end on the previous version.
const GoalTalos = "Talos"

const stepDraining = "draining"

var rolloutSteps = map[clusterstate.RolloutPhase]string{
	clusterstate.PhaseTry: "trying the new config", clusterstate.PhaseTried: "trying the new config", clusterstate.PhaseConfirm: "confirming the new config",
	clusterstate.PhaseSettle: "confirming the new config", clusterstate.PhaseStage: "staging the new config", clusterstate.PhaseDrain: stepDraining, clusterstate.PhaseReboot: "rebooting",
	clusterstate.PhaseUncordon: "uncordoning", clusterstate.PhaseAgain: "waiting to retry", clusterstate.PhaseLater: "waiting to drain again",
	clusterstate.PhaseRecover: "recovering from a rollback",
}

func workOf(f clusterstate.Flight) Work {
	const config = "the config in Git"
	switch {
	case f.Rollback != nil:
		return Work{Step: "rolling back its config", Goal: config}
	case !core.Stopped(f).None():
		return Work{}
	case f.Rollout != nil:
		return Work{Step: rolloutSteps[f.Rollout.Phase], Goal: config}
	case f.Component != nil:
		images := core.DescribeImages(f.Component) + " at " + imagename.ReleaseOf(f.Component.Lead().To)
		return Work{Step: "starting " + images, Goal: images}
	case f.Node == nil:
		return Work{}
	}
	work := Work{Step: "rebooting into Talos " + f.Node.Version, Goal: GoalTalos, Talos: f.Node.Version}
	switch f.Node.Phase {
	case clusterstate.UpgradeDrain:
		work.Step = stepDraining
	case clusterstate.UpgradeInstall, clusterstate.UpgradeInstalling:
		work.Step = "installing Talos " + f.Node.Version
	case clusterstate.UpgradeInstalled:
		work.Step = "waiting to reboot into Talos " + f.Node.Version
	case clusterstate.UpgradeUncordon:
		work.Step = "uncordoning"
	}
	return work
}

// cordoned reports whether Ichor or anyone else has cordoned a machine.
func cordoned(s *clusterstate.State, name string) bool {
	memory := s.Machines[name]
	return readout.Find(memory, core.ConditionUnschedulable) != nil || drain.CordonPending(core.DrainOf(s.FlightOf(name))) ||
		slices.ContainsFunc(s.Cordons, func(c clusterstate.LeftCordon) bool { return c.Machine == name }) ||
		slices.ContainsFunc(s.Operations, func(op *clusterstate.OperationState) bool {
			return op.Target == name && drain.CordonPending(op.Evacuation)
		})
}
