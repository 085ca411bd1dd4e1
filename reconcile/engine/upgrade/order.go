package upgrade

import (
	"cmp"
	"slices"

	"golang.org/x/mod/semver"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/reconcile/engine/canary"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/handover"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/trial"
	"ichor.maesh.dev/reconcile/engine/virtualip"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/render"
)

// The order of a Talos upgrade.
const (
	installedTurn          = iota // it has the image on its disk, which no other machine may get untested
	affectedTurn                  // it holds all others, and the upgrade may repair it
	canaryControlPlaneTurn        // the others cannot stage a config until it has proved its own
	followerTurn
	leaderTurn // late, so that etcd holds one election
	agentControlPlaneTurn
	strandingControlPlaneTurn // another machine must first be able to take its pods
	lastManagerTurn
	joinerTurn // it may need a config that the voters boot with their upgrade
	canaryWorkerTurn
	cordonedTurn // already unavailable, so the other workers may be waiting for it
	workerTurn
	agentWorkerTurn
	strandingWorkerTurn
	failingWorkerTurn
)

// talosQueue returns the machines that wait for a Talos upgrade, in order.
func talosQueue(d *steps.Decision) (queue []*schema.TalosMachine) {
	turns := map[*schema.TalosMachine]int{}
	for _, m := range d.In.Cluster.Machines {
		memory := d.Next.Machines[m.Metadata.Name]
		if memory.Upgrade == nil || !d.Excluded(m).None() {
			continue
		}
		if seen, _ := d.In.Observed(m.Metadata.Name); NeedsInstall(seen, memory.Upgrade) || !core.ImagesCompared(seen) && awaited(d, m, memory) {
			queue, turns[m] = append(queue, m), turnOf(d, m, seen)
		}
	}
	trial.BusiestFirst(d.Next, queue)
	slices.SortStableFunc(queue, func(a, b *schema.TalosMachine) int { return cmp.Compare(turns[a], turns[b]) })
	queue = first(queue, func(m *schema.TalosMachine) bool { return trial.MayRepair(d, m.Metadata.Name, trial.TalosPart) })
	handover.Reorder(d, queue, func(string) bool { return true })
	return queue
}

// awaited reports whether the queue waits for a machine that does not respond. If not, the machine
// keeps its request and joins the queue when it returns.
func awaited(d *steps.Decision, m *schema.TalosMachine, memory *clusterstate.MachineState) bool {
	if memory.Upgrade.From == "" && d.Next.Upgrade.Stage == "" {
		return false // It is new, and probably needs no upgrade.
	}
	return core.IsControlPlane(m) || semver.Compare(memory.TalosVersion, d.In.Cluster.Object.Spec.Target(m.Spec).Version) < 0
}

func turnOf(d *steps.Decision, m *schema.TalosMachine, seen core.Seen) int {
	controlPlane := core.IsControlPlane(m)
	agent := m.Metadata.Name == d.Next.AgentOn
	isCanary := canary.Is(d.Next, m.Metadata.Name)
	strands := trial.WouldStrand(d.Next.Trial, m.Metadata.Name)
	switch {
	case strands && controlPlane:
		return strandingControlPlaneTurn
	case strands:
		return strandingWorkerTurn
	case awaitsBoot(d.Next.Machines[m.Metadata.Name]) && core.RunsReady(seen):
		return installedTurn
	case core.Affected(d.Next, m.Metadata.Name):
		return affectedTurn
	case handover.HasLastManager(d.Next, m.Metadata.Name):
		return lastManagerTurn
	case controlPlane && !d.Etcd.IsVoter(m.Metadata.Name):
		return joinerTurn
	case controlPlane && isCanary:
		return canaryControlPlaneTurn
	case controlPlane && agent:
		return agentControlPlaneTurn
	case seen.Leads():
		return leaderTurn
	case controlPlane:
		return followerTurn
	case !core.RunsReady(seen):
		return failingWorkerTurn
	case isCanary:
		return canaryWorkerTurn
	case seen.Unschedulable == fact.Yes:
		return cordonedTurn
	case agent:
		return agentWorkerTurn
	}
	return workerTurn
}

// kubernetesQueue returns the remaining steps in order. open is false once no machine, not even a
// paused one, can be behind.
func kubernetesQueue(d *steps.Decision) (queue []change, open bool) {
	// The first API server may yet answer with the old version, which then needs the upgrade.
	open = d.Next.Bootstrap != nil && d.Next.Bootstrap.AwaitsKubernetes
	machines := affectedFirst(d, holdersLast(d))
	handover.Reorder(d, machines, func(name string) bool { return compareComponent(d.In.Seen[name], render.ControllerManager) == behind })
	for _, c := range core.KubernetesComponents {
		for _, m := range machines {
			name := m.Metadata.Name
			// A control plane is never skipped, or kubelets would overtake its API server.
			member := slices.Contains(d.Wanted, name) || d.Etcd.Holds(name)
			if memory := d.Next.Machines[name]; !member && (c != render.Kubelet || !enrolled(memory)) {
				continue
			}
			seen, _ := d.In.Observed(name)
			unknown := seen.Config.Active == "" || seen.Config.Wanted == ""
			if !unknown && !isDue(d, seen, c) {
				continue
			}
			step := change{machine: name, component: c}
			if !unknown && d.Eligible(name) {
				step.image = seen.Config.Targets.Of(c)
			}
			if open = true; member || step.image != "" {
				queue = append(queue, step)
			}
		}
	}
	return laggardsFirst(d, queue), open
}

// holdersLast orders the machines so that a virtual IP moves once, to an upgraded control plane.
func holdersLast(d *steps.Decision) []*schema.TalosMachine {
	var controlPlanes, holders, last, workers []*schema.TalosMachine
	for _, m := range d.InOrder() {
		switch seen, _ := d.In.Observed(m.Metadata.Name); {
		case !core.IsControlPlane(m):
			workers = append(workers, m)
		case handover.HasLastManager(d.Next, m.Metadata.Name):
			last = append(last, m)
		case virtualip.HeldBy(seen) != "":
			holders = append(holders, m)
		default:
			controlPlanes = append(controlPlanes, m)
		}
	}
	trial.BusiestFirst(d.Next, workers)
	return slices.Concat(controlPlanes, holders, last, workers)
}

// affectedFirst gives each component first to the machines whose workloads have regressed.
func affectedFirst(d *steps.Decision, machines []*schema.TalosMachine) []*schema.TalosMachine {
	return first(machines, func(m *schema.TalosMachine) bool { return core.Affected(d.Next, m.Metadata.Name) })
}

// first moves the selected machines to the front, and keeps their order.
func first(machines []*schema.TalosMachine, selected func(*schema.TalosMachine) bool) []*schema.TalosMachine {
	return append(xslices.Filter(machines, selected), slices.DeleteFunc(machines, selected)...)
}

// kubernetesCorrects reports whether the Kubernetes version in Git may repair the workloads that hold
// the Talos upgrade, and can go first.
func kubernetesCorrects(d *steps.Decision, queue []change) bool {
	return trial.KubernetesMayRepair(d) && kubernetesObjection(d, queue).None()
}
