package ops

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

// clusterShutdown is a whole-cluster shutdown within one decision. It tries a snapshot
// (cluster_shutdown_snapshot.go), stops the machines (cluster_shutdown_stop.go) and awaits their
// return (cluster_shutdown_return.go). cluster_shutdown_end.go ends one that is no longer wanted.
type clusterShutdown struct {
	Situation
	*clusterstate.ClusterShutdown
}

// checkClusterShutdown requires the signed machines, and that Ichor manages those that it would
// stop. It does not require health: a power cut will not wait for that.
func checkClusterShutdown(s Situation) (refuse, wait diag.Message) {
	machines := core.ShutdownMachines(s.In.Cluster, s.Next)
	if why := cmp.Or(OtherMachines(*s.Spec.Shutdown, machines), StateInside(s.In.Cluster, s.In.StateEndpoint, s.Next.AgentOn != "")); why != diag.None {
		return why, diag.None
	}
	for _, name := range stoppable(s.In, s.Next) {
		seen, _ := s.In.Observed(name)
		if why := s.mayNotStop(name, seen); why != diag.None {
			return why, diag.None
		}
	}
	return diag.None, diag.None
}

// stoppable returns the configured machines that respond and are not paused.
func stoppable(in *core.Input, s *clusterstate.State) []string {
	return xslices.Filter(slices.Sorted(maps.Keys(core.ShutdownMachines(in.Cluster, s))), func(name string) bool {
		seen, ok := in.Observed(name)
		removed := s.Machines[name] != nil && s.Machines[name].Removed
		return ok && seen.Mode == talos.ModeConfigured && !removed && !PausedInGit(in.Cluster, name)
	})
}

func PausedInGit(c core.Cluster, name string) bool {
	m := c.Machine(name)
	if m == nil {
		return false
	}
	_, paused := core.Paused(m.Metadata)
	return paused
}

// mayNotStop returns why Ichor must not shut down a machine that responds, or diag.None.
func (s Situation) mayNotStop(name string, seen core.Seen) diag.Message {
	if memory := s.Next.Machines[name]; !memory.Managed || !core.Marked(s.In, memory, seen.Config.Owner) {
		return diag.Newf("%s is not managed by this agent", name).
			With(append(core.AdoptFirst(memory, name), remedy.Do("power it off yourself"))...)
	}
	return diag.None
}

// OtherMachines describes how the signed machines differ from the cluster's, or returns diag.None.
func OtherMachines(signed schema.ShutdownOperation, machines map[string]string) diag.Message {
	if signed.Names(machines) {
		return diag.None
	}
	detail := ""
	if signed.Digest == "" {
		names := slices.AppendSeq(slices.Collect(maps.Keys(machines)), maps.Keys(signed.Machines))
		names = slices.DeleteFunc(names, func(name string) bool { return strings.EqualFold(machines[name], signed.Machines[name]) })
		slices.Sort(names)
		detail = " in " + SomeOf(slices.Compact(names))
	}
	return diag.Newf("the signed machines differ from the cluster's%s", detail).
		With(remedy.Cancel.Then(remedy.Run("ichor cluster shutdown CLUSTER").As("sign a new one, with access to the state,")))
}

// runClusterShutdown advances a cluster shutdown. No other reconciliation runs meanwhile.
func runClusterShutdown(d *steps.Decision, op *clusterstate.OperationState) {
	Run(d)
	d.PlanCalls(d.Signed)
	if activity.Exclusive(d.Next) != op {
		d.Plan.Busy = true
		return
	}
	var verdicts map[string]core.Verdict
	d.Cluster, verdicts = shutdownStatus(d.In, op)
	d.Report(verdicts)
}

// cancelClusterShutdown ends the wait for the machines.
func cancelClusterShutdown(_ *clusterstate.State, op *clusterstate.OperationState) (effect, refusal string) {
	if op.Phase == clusterstate.OperationShutDown {
		effect = op.Name + " stops waiting for the machines to return; rollouts and alerts resume"
	}
	return effect, ""
}

// shutdownStatus returns the verdicts of the cluster and of the machines that are down as planned.
// They omit connection errors, which would cause state writes while nothing happens.
func shutdownStatus(in *core.Input, op *clusterstate.OperationState) (core.Verdict, map[string]core.Verdict) {
	verdicts := map[string]core.Verdict{}
	for _, m := range cmp.Or(op.Shutdown, &clusterstate.ClusterShutdown{}).Machines {
		switch seen, ok := in.Observed(m.Name); {
		case ok && seen.BootID != m.BootID:
		case !ok && in.Record(m.Name).BootID != m.BootID: // It has run since, so the shutdown does not explain its silence.
		case !ok && m.Off:
			verdicts[m.Name] = core.Verdictf("ShutDown", "%s was shut down and does not respond (%s)", m.Name, op.Name)
		case m.Sent:
			verdicts[m.Name] = core.Verdictf("ShuttingDown", "%s was asked to shut down (%s)", m.Name, op.Name)
		}
	}
	switch op.Phase {
	case clusterstate.OperationShutDown:
		return core.Verdictf("ShutDown", "%s: %s", op.Name, op.Message), verdicts
	case clusterstate.OperationPaused:
		return core.Verdictf("OperationPaused", "the shutdown %s is paused, and only backups run until it is resumed or cancelled: %s", op.Name, op.Failure), verdicts
	}
	return core.Verdictf("ShuttingDown", "%s: %s", op.Name, op.Message), verdicts
}

func nextClusterShutdown(s Situation) move {
	if s.Op.Failure != diag.None {
		return s.failing("")
	}
	if s.sent(core.ActShutdown) == 0 && s.Op.Phase == clusterstate.OperationRunning {
		if why, _ := checkClusterShutdown(s); why != diag.None {
			return move{Pause: why}
		}
		supersedeShutdowns(s)
		if s.Op.Shutdown == nil || s.Op.Shutdown.Pause != s.Op.Pause {
			s.Op.Shutdown = newClusterShutdown(s)
		}
	}
	if s.Op.Shutdown == nil {
		return move{Pause: diag.New("the state has no record of this shutdown's progress").With(remedy.Cancel)}
	}
	c := clusterShutdown{s, s.Op.Shutdown}
	c.refresh()
	if c.Op.Phase == clusterstate.OperationShutDown {
		return c.awaitReturn()
	}
	if why := c.restarted(); why != diag.None {
		return move{Pause: why}
	}
	if !c.Prepared {
		m := c.snapshot()
		if m.Done == diag.None {
			return m
		}
		c.Prepared = true
		c.note(m.Done)
	}
	return c.stop()
}

// newClusterShutdown lists the machines to stop. Talos accepts no shutdown in maintenance mode.
func newClusterShutdown(s Situation) *clusterstate.ClusterShutdown {
	record := &clusterstate.ClusterShutdown{Pause: s.Op.Pause}
	for _, name := range slices.Sorted(maps.Keys(core.ShutdownMachines(s.In.Cluster, s.Next))) {
		if seen, _ := s.In.Observed(name); seen.Mode != talos.ModeMaintenance && !s.Next.Machines[name].Removed {
			record.Machines = append(record.Machines, clusterstate.ShutdownMachine{Name: name})
		}
	}
	return record
}

// refresh records boot IDs. A resume accepts the current boot of machines that got no call yet.
func (c clusterShutdown) refresh() {
	resumed := c.ClusterShutdown.Pause != c.Op.Pause
	c.ClusterShutdown.Pause = c.Op.Pause
	c.Machines = slices.DeleteFunc(c.Machines, func(m clusterstate.ShutdownMachine) bool {
		return c.Next.Machines[m.Name] == nil || c.Next.Machines[m.Name].Removed
	})
	if c.Op.Phase != clusterstate.OperationRunning {
		return
	}
	c.skipPaused()
	for n := range c.Machines {
		if m := &c.Machines[n]; !m.Sent && (resumed || m.BootID == "") {
			seen, _ := c.In.Observed(m.Name)
			m.BootID, m.Off = seen.BootID, false
		}
	}
}

// skipPaused drops the paused machines that have had no call, and names them in the result.
func (c clusterShutdown) skipPaused() {
	var skipped []string
	c.Machines = slices.DeleteFunc(c.Machines, func(m clusterstate.ShutdownMachine) bool {
		skip := !m.Sent && PausedInGit(c.In.Cluster, m.Name)
		if skip {
			skipped = append(skipped, m.Name)
		}
		return skip
	})
	if len(skipped) > 0 {
		c.note(diag.Newf("paused in Git, and sent no request: %s", SomeOf(skipped)))
	}
}

// note adds a sentence to the operation's result.
func (c clusterShutdown) note(m diag.Message) {
	c.Note = diag.Join(c.Note, m).Flatten(remedy.Renderer{})
}
