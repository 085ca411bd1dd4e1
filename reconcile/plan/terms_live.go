package plan

import (
	"slices"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/forecast"
	"ichor.maesh.dev/statefile/contract"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/render"
)

// describeLiveChanges lists the configs and Kubernetes steps that a run may need although no
// machine differs from Git by them yet.
func (c *clusterPlan) describeLiveChanges(in core.Input, f forecast.Forecast) {
	for _, flight := range in.State.Flights {
		if step := flight.Component; step != nil {
			var components []render.Component
			for _, change := range core.ImageChanges(step) {
				components = append(components, change.Component)
			}
			c.mayUpgrade("to finish or revert the step in progress", step.Machine, components)
		}
	}
	for _, m := range in.Cluster.Machines {
		name := m.Metadata.Name
		if _, paused := core.Paused(m.Metadata); paused || !m.Spec.Approved {
			continue
		}
		joinsAt := imagename.ReleaseOf(in.Seen[name].Config.Targets.Kubelet)
		joinsBehind := joinsAt != "" && joinsAt != in.Cluster.Object.Spec.KubernetesVersion
		if in.Seen[name].Mode == talos.ModeMaintenance && (len(c.out.Terms.Steps) > 0 || joinsBehind) {
			c.mayUpgrade("after it has joined", name, componentsOf(core.IsControlPlane(m)))
		}
		if isCancelled(in.State.Rotation, f.End.Next) {
			c.mayChange("to remove the CA of the cancelled rotation", name)
		}
	}
}

func componentsOf(controlPlane bool) []render.Component {
	if controlPlane {
		return core.KubernetesComponents
	}
	return []render.Component{render.Kubelet}
}

// outdated returns the components whose images differ from their targets.
func outdated(images, targets render.Images) []render.Component {
	return slices.DeleteFunc(slices.Clone(core.KubernetesComponents), func(c render.Component) bool { return images.Of(c) == targets.Of(c) })
}

// mayUpgrade permits the steps that the plan does not list yet, and says so.
func (c *clusterPlan) mayUpgrade(when, machine string, components []render.Component) {
	if c.listSteps(machine, components) {
		c.note("this run may upgrade Kubernetes on %s, %s", machine, when)
	}
}

// listSteps permits the upgrade of components, and reports whether any was not listed yet.
func (c *clusterPlan) listSteps(machine string, components []render.Component) bool {
	terms := &c.out.Terms
	listed := len(terms.Steps)
	for _, component := range components {
		if step := (contract.Step{Machine: machine, Component: string(component)}); !slices.Contains(terms.Steps, step) {
			terms.Steps = append(terms.Steps, step)
		}
	}
	return len(terms.Steps) > listed
}

// mayChange permits a config for a machine that the plan does not list yet, and says so.
func (c *clusterPlan) mayChange(when, machine string) {
	if !c.out.Terms.Lists(machine) {
		c.out.Terms.Changing = append(c.out.Terms.Changing, machine)
		c.note("this run may change the config of %s, %s", machine, when)
	}
}
