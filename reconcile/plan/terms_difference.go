package plan

import (
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/reconcile/engine/admit"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/trial"
	"ichor.maesh.dev/reconcile/engine/upgrade"
	"ichor.maesh.dev/reconcile/forecast"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/contract"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/render"
)

// difference is what one machine needs to match Git.
type difference struct {
	// install is a Talos upgrade, which includes a reboot.
	install bool
	// config is set if the active or the stored config differs, and reboot if that takes a reboot.
	config, reboot bool
	components     []render.Component
}

// differenceOf compares a machine with Git. A version counts only if an upgrade was requested,
// because no other starts.
func differenceOf(s *clusterstate.State, name string, seen core.Seen) (d difference) {
	memory, view := s.Machines[name], seen.Config
	if memory == nil || !memory.Managed || memory.Removed || seen.Mode != talos.ModeConfigured {
		return d
	}
	if view.Active == "" || view.Wanted == "" {
		return d
	}
	requested := memory.Upgrade != nil || s.FlightOf(name).Node != nil
	staged := view.Persistent != "" && view.Persistent != view.Wanted
	d.install = requested && upgrade.NeedsInstall(seen, memory.Upgrade)
	d.config = view.Active != view.Wanted || staged
	d.reboot = view.Active != view.Wanted && view.NeedsReboot || core.AwaitsKeyBoot(memory)
	if s.Upgrade != nil && s.Upgrade.Kubernetes {
		d.components = outdated(view.Images, view.Targets)
	}
	return d
}

// awaitsRevert reports whether Git has reverted the unfinished change of a machine that does not respond.
func awaitsRevert(s *clusterstate.State, name string, seen core.Seen) bool {
	if seen.Mode != talos.ModeUnknown {
		return false
	}
	if seen.Reverted {
		return true
	}
	if s.Trial == nil || s.Trial.Machines[name] == nil {
		return false
	}
	return slices.ContainsFunc(s.Trial.Machines[name].Parts, func(p clusterstate.Part) bool {
		return p.Kind == clusterstate.PartConfig && p.From == seen.Config.WantedSettings && p.To != p.From
	})
}

// withinPolicy removes what a freeze or manual reboots forbid.
func (d difference) withinPolicy(in core.Input, name string) difference {
	rollout := in.Cluster.Object.Spec.Rollout
	if rollout.RebootPolicy() == schema.RebootsManual {
		d.install = false
		d.reboot = false
	}
	if len(currentFreezes(rollout, in.Now)) == 0 {
		return d
	}
	if !d.config || !passesFreeze(in, name) {
		return difference{}
	}
	return difference{config: true, reboot: d.reboot}
}

// passesFreeze reports whether a machine may take its config during a freeze.
func passesFreeze(in core.Input, name string) bool {
	if in.State.Machines[name] == nil || awaitsRevert(in.State, name, in.Seen[name]) {
		return true
	}
	request := admit.Request{Step: admit.Try, Machine: name}
	return admit.CheckStart(&steps.Decision{In: &in, Next: in.State}, request).Reason != admit.Frozen
}

// describeDifference permits whatever still differs from Git after the forecast's steps. A forecast
// stops at obstacles that a run may see end, such as a failing machine that the run repairs, so it
// must not limit the contract.
func (c *clusterPlan) describeDifference(in core.Input, f forecast.Forecast) {
	if _, paused := core.Paused(in.Cluster.Object.Metadata); paused || in.Cluster.Object.Spec.Observes() {
		return
	}
	terms := &c.out.Terms
	var installs, reboots, upgrades, configs []string
	for _, m := range in.Cluster.Machines {
		name := m.Metadata.Name
		if _, paused := core.Paused(m.Metadata); paused || !m.Spec.Approved {
			continue
		}
		d := differenceOf(f.End.Next, name, f.Seen[name])
		if awaitsRevert(in.State, name, in.Seen[name]) {
			d = difference{config: true, reboot: true} // Only the machine can show that it needs no reboot.
		}
		if !slices.Contains(terms.InProgress, name) { // Work that has started finishes under any policy.
			d = d.withinPolicy(in, name)
		}
		install := contract.Disruption{Kind: contract.Install, Machine: name}
		reboot := contract.Disruption{Kind: contract.Reboot, Machine: name}
		if d.install && !slices.Contains(terms.Disruptions, install) {
			terms.Disruptions = append(terms.Disruptions, install, reboot)
			installs = append(installs, name)
		}
		if d.reboot {
			terms.Disruptions = append(terms.Disruptions, reboot)
			reboots = append(reboots, name)
		}
		if c.listSteps(name, d.components) {
			upgrades = append(upgrades, name)
		}
		if d.config && !slices.Contains(terms.Changing, name) {
			terms.Changing = append(terms.Changing, name)
			if !d.reboot {
				configs = append(configs, name)
			}
		}
	}
	c.noteUnreached("install Talos on %[1]s and reboot %[1]s", installs)
	c.noteUnreached("change the config of %[1]s and reboot %[1]s", reboots)
	c.noteUnreached("upgrade Kubernetes on %s", upgrades)
	c.noteUnreached("change the config of %s", configs)
}

// describeSplitBoots permits a second reboot where the steps boot a config together with a new image.
// A hold can let the config pass while the image waits, and the forecast cannot know when it ends.
func (c *clusterPlan) describeSplitBoots(in core.Input) {
	if len(trial.Holding(in.State.Trial)) == 0 {
		return
	}
	for _, m := range in.Cluster.Machines {
		name := m.Metadata.Name
		view := in.Seen[name].Config
		if view.Active == view.Wanted || !view.NeedsReboot {
			continue
		}
		if c.listed(contract.Install, name) > 0 && c.listed(contract.Reboot, name) == 1 {
			c.permit("if its config passes the hold before its upgrade", name, contract.Reboot)
		}
	}
}

// listed counts a machine's disruptions of one kind, apart from those of operations.
func (c *clusterPlan) listed(kind contract.Kind, machine string) int {
	disruption := contract.Disruption{Kind: kind, Machine: machine}
	return len(xslices.Filter(c.out.Terms.Disruptions, func(d contract.Disruption) bool { return d == disruption }))
}

// noteUnreached names every machine, because the note is part of the contract.
func (c *clusterPlan) noteUnreached(change string, machines []string) {
	if len(machines) > 0 {
		c.note("this run may "+change+" to match Git, if what delays that ends", strings.Join(machines, ", "))
	}
}
