package plan

import (
	"reflect"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/trial"
	"ichor.maesh.dev/reconcile/forecast"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

// noteUnready names the machines that the forecast lets recover, although nothing shows that they will.
func (c *clusterPlan) noteUnready(in core.Input, f forecast.Forecast) {
	if c.options.Look == nil || len(f.Steps) == 0 {
		return
	}
	for _, m := range in.Cluster.Machines {
		name := m.Metadata.Name
		if seen := in.Seen[name]; seen.Config.Active != "" && !core.RunsReady(seen) && core.RunsReady(f.Seen[name]) {
			c.note("%s is not healthy (%s); these steps assume that it recovers, and the rollout can stop there if it does not",
				name, c.clean(core.Unhealthy(&in, in.State, name)))
		}
	}
}

// noteLinks names the links that a new config needs and its machine lacks. A withheld first config has its own status.
func (c *clusterPlan) noteLinks(in core.Input) {
	for _, m := range in.Cluster.Machines {
		seen := in.Seen[m.Metadata.Name]
		if view := seen.Config; view.LinkProblem != "" && !view.Misfit && view.Wanted != view.Active && (!view.LinkHarm || seen.Mode != talos.ModeMaintenance) {
			c.note("%s", c.clean(view.LinkProblem))
		}
	}
}

// refuseMisfit fails a plan whose config does not fit a machine. A commit that is applied already goes on
// for the other machines, and for its backups.
func (c *clusterPlan) refuseMisfit(in core.Input) {
	if look := c.options.Look; look == nil || look.Foreground != nil && look.Foreground.Applied {
		return
	}
	for _, m := range c.out.Machines {
		if view := in.Seen[m.Name].Config; view.Misfit && m.Reason == "ChangeRefused" {
			c.out.Refused = append(c.out.Refused, c.clean("the config does not fit "+m.Name+": "+view.Unsafe))
			return
		}
	}
}

// noteWorkloads names the regressions and failed kernel settings that a forecast assumes to end.
func (c *clusterPlan) noteWorkloads(in core.Input) {
	for _, m := range in.Cluster.Machines {
		name := m.Metadata.Name
		if problems := core.KernelProblems(&in, in.Record(name).Kernel, in.Seen[name]); len(problems) > 0 && in.Seen[name].Kernel != nil {
			c.note("the last change failed on %s (%s); no other machine gets it until the patch is corrected", name, c.clean(problems.String()))
		}
	}
	spec := in.Cluster.Object.Spec.Rollout.Workloads
	worse := xslices.Filter(trial.Holding(in.State.Trial), func(f clusterstate.Finding) bool { return !spec.Ignores(f.Name) })
	if !spec.On() || len(worse) == 0 {
		return
	}
	held := trial.SuspectCommits(in.State.Trial)
	losses := c.clean(display.Text(trial.Describe(worse)))
	if trial.AcceptsHold(&in, in.State.Trial) {
		c.note("workloads.accept ends the hold, and accepts this: %s", losses)
	} else if len(held) > 0 {
		c.note("commit %.12s has not passed its check (%s); any step that is marked as held waits until that ends or is accepted", held[0], losses)
	}
}

func (s *Step) markHeld() {
	const mark = " (held until the workloads recover)"
	s.Held = true
	s.Sentence += mark
	if s.brief != "" {
		s.brief += mark
	}
}

// noteRebootPolicy warns that an offline plan cannot see the work that a new policy releases or holds.
func (c *clusterPlan) noteRebootPolicy(in core.Input) {
	if c.options.Look != nil || !c.hasBase || c.before.cluster.Object == nil {
		return
	}
	was, is := c.before.cluster.Object.Spec.Rollout, in.Cluster.Object.Spec.Rollout
	if was.RebootPolicy() != is.RebootPolicy() || !reflect.DeepEqual(was.Windows, is.Windows) || !reflect.DeepEqual(was.Freezes, is.Freezes) {
		c.note("the reboot policy changes, which can start or hold reboots and upgrades of earlier commits; use --live with --state to see them")
	}
}
