package ops

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/diag"
	"ichor.maesh.dev/internal/remedy"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// clusterShutdown is a whole-cluster shutdown within one decision. It prepares (this file), stops
// the machines (cluster_shutdown_stop.go) and awaits their return (cluster_shutdown_return.go).
type clusterShutdown struct {
	Situation
	*statefile.ClusterShutdown
}

// checkClusterShutdown requires the signed machines, all of which Ichor may change. It does not
// require health: a power cut will not wait for that.
func checkClusterShutdown(s Situation) (refuse, wait diag.Message) {
	machines := core.ShutdownMachines(s.In.Cluster, s.Next)
	if why := cmp.Or(otherMachines(*s.Spec.Shutdown, machines), StateInside(s.In.Cluster, s.In.StateEndpoint, s.Next.AgentOn != "")); why != diag.None {
		return why, diag.None
	}
	responds := false
	for _, name := range slices.Sorted(maps.Keys(machines)) {
		seen, ok := s.In.Observed(name)
		if !ok || seen.Mode != talos.ModeConfigured || s.Next.Machines[name].Removed {
			continue
		}
		if why := s.mayNotStop(name, seen); why != diag.None {
			return why, diag.None
		}
		responds = true
	}
	if !responds {
		// Waiting would shut the cluster down as soon as its power returns.
		return diag.New("no configured machine responds").
			With(remedy.Do("repair the agent's network").Then(remedy.Resume), remedy.Cancel.When("if the cluster is already off")), diag.None
	}
	return diag.None, diag.None
}

// mayNotStop returns why Ichor must not shut down a machine that responds, or diag.None.
func (s Situation) mayNotStop(name string, seen core.Seen) diag.Message {
	if m := s.In.Cluster.Machine(name); m != nil {
		if _, paused := core.Paused(m.Metadata); paused {
			return diag.Newf("%s is paused in Git", name).
				With(remedy.Edit("remove its %s annotation, or power it off yourself", schema.AnnotationPaused))
		}
	}
	if memory := s.Next.Machines[name]; !memory.Managed || !core.Marked(s.In, memory, seen.Config.Owner) {
		return diag.Newf("%s is not managed by this agent", name).
			With(append(core.AdoptFirst(memory, name), remedy.Do("power it off yourself"))...)
	}
	return diag.None
}

// otherMachines describes how the signed machines differ from the cluster's, or returns diag.None.
func otherMachines(signed schema.ShutdownOperation, machines map[string]string) diag.Message {
	if signed.Names(machines) {
		return diag.None
	}
	detail := ""
	if signed.Digest == "" {
		names := slices.AppendSeq(slices.Collect(maps.Keys(machines)), maps.Keys(signed.Machines))
		names = slices.DeleteFunc(names, func(name string) bool { return strings.EqualFold(machines[name], signed.Machines[name]) })
		slices.Sort(names)
		detail = " in " + someOf(slices.Compact(names))
	}
	return diag.Newf("the signed machines differ from the cluster's%s", detail).
		With(remedy.Cancel.Then(remedy.Run("ichor cluster shutdown CLUSTER").As("sign a new one, with access to the state,")))
}

// runClusterShutdown advances a cluster shutdown. No other reconciliation runs meanwhile.
func runClusterShutdown(d *steps.Decision, op *statefile.OperationState) {
	Run(d)
	d.PlanCalls(d.Signed)
	if core.ShuttingDown(d.Next) != op {
		d.Plan.Busy = true
		return
	}
	var verdicts map[string]core.Verdict
	d.Cluster, verdicts = shutdownStatus(d.In, op)
	d.Report(verdicts)
}

// cancelClusterShutdown ends the wait for the machines.
func cancelClusterShutdown(_ *statefile.State, op *statefile.OperationState) (effect, refusal string) {
	if op.Phase == statefile.OperationShutDown {
		effect = op.Name + " stops waiting for the machines to return; rollouts, backups and alerts resume"
	}
	return effect, ""
}

// shutdownStatus returns the verdicts of the cluster and of the machines that are down as planned.
// They omit connection errors, which would cause state writes while nothing happens.
func shutdownStatus(in *core.Input, op *statefile.OperationState) (core.Verdict, map[string]core.Verdict) {
	verdicts := map[string]core.Verdict{}
	for _, m := range cmp.Or(op.Shutdown, &statefile.ClusterShutdown{}).Machines {
		switch seen, ok := in.Observed(m.Name); {
		case ok && seen.BootID != m.BootID:
		case !ok && in.Record(m.Name).BootID != m.BootID: // It has run since, so the shutdown does not explain its silence.
		case !ok && m.Off:
			verdicts[m.Name] = core.Verdictf("ShutDown", "%s is off (%s)", m.Name, op.Name)
		case m.Sent:
			verdicts[m.Name] = core.Verdictf("ShuttingDown", "%s was asked to shut down (%s)", m.Name, op.Name)
		}
	}
	switch op.Phase {
	case statefile.OperationShutDown:
		return core.Verdictf("ShutDown", "%s: %s", op.Name, op.Diagnose()), verdicts
	case statefile.OperationPaused:
		return core.Verdictf("OperationPaused", "the shutdown %s is paused, and nothing else runs until it is resumed or cancelled: %s", op.Name, op.Failure()), verdicts
	}
	return core.Verdictf("ShuttingDown", "%s: %s", op.Name, op.Diagnose()), verdicts
}

func nextClusterShutdown(s Situation) move {
	if s.Op.FailureReason != "" {
		return s.failing("")
	}
	if s.sent(core.ActShutdown) == 0 && s.Op.Phase == statefile.OperationRunning {
		if why, _ := checkClusterShutdown(s); why != diag.None {
			return move{Pause: why}
		}
		if s.Op.Shutdown == nil || s.Op.Shutdown.Pause != s.Op.Pause {
			s.Op.Shutdown = newClusterShutdown(s)
		}
	}
	if s.Op.Shutdown == nil {
		return move{Pause: diag.New("the state has no record of this shutdown's progress").With(remedy.Cancel)}
	}
	c := clusterShutdown{s, s.Op.Shutdown}
	c.refresh()
	if c.Op.Phase == statefile.OperationShutDown {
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
		c.Prepared, c.Note = true, m.Done.String()
	}
	return c.stop()
}

// newClusterShutdown lists the machines to stop. Talos accepts no shutdown in maintenance mode.
func newClusterShutdown(s Situation) *statefile.ClusterShutdown {
	record := &statefile.ClusterShutdown{Pause: s.Op.Pause}
	for _, name := range slices.Sorted(maps.Keys(core.ShutdownMachines(s.In.Cluster, s.Next))) {
		if seen, _ := s.In.Observed(name); seen.Mode != talos.ModeMaintenance && !s.Next.Machines[name].Removed {
			record.Machines = append(record.Machines, statefile.ShutdownMachine{Name: name})
		}
	}
	return record
}

// refresh records boot IDs. A resume accepts the current boot of machines that got no call yet.
func (c clusterShutdown) refresh() {
	resumed := c.ClusterShutdown.Pause != c.Op.Pause
	c.ClusterShutdown.Pause = c.Op.Pause
	c.Machines = slices.DeleteFunc(c.Machines, func(m statefile.ShutdownMachine) bool {
		return c.Next.Machines[m.Name] == nil || c.Next.Machines[m.Name].Removed
	})
	if c.Op.Phase != statefile.OperationRunning {
		return
	}
	for n := range c.Machines {
		if m := &c.Machines[n]; !m.Sent && (resumed || m.BootID == "") {
			seen, _ := c.In.Observed(m.Name)
			m.BootID, m.Off = seen.BootID, false
		}
	}
}

// snapshot stores a snapshot if the cluster has an active backup and etcd responds.
func (c clusterShutdown) snapshot() move {
	b := steps.ActiveBackup(c.In.Cluster)
	waited := c.Op.Step == stepRequested
	switch {
	case b == nil:
		return move{Done: diag.New("no snapshot was taken, because the cluster has no active backup")}
	case !c.Etcd.Known && c.Op.Sent[stepRequested] <= c.Op.Pause:
		if waited && c.Since() >= c.In.Timing.Patience {
			return move{Done: diag.New("no snapshot was taken, because etcd did not respond")}
		}
		return move{Step: stepRequested, Wait: diag.New("waiting for etcd, to take a snapshot")}
	}
	sub := c.Situation
	sub.Spec.EtcdBackup = &schema.EtcdBackupOperation{BackupRef: schema.NameRef{Name: b.Metadata.Name}}
	m := nextBackup(sub)
	memory := c.In.State.Backups[b.Metadata.Name]
	started := memory != nil && memory.Attempt != nil
	overdue := waited && c.timedOut(c.In.Timing.ComeBack)
	if m.Wait != diag.None && overdue && !started {
		m.Pause, m.Wait = m.Wait, diag.None
	}
	if m.Pause != diag.None {
		m.Pause = diag.Newf("no machine was stopped: %s", m.Pause).With(remedy.Do("repair or suspend the backup").Then(remedy.Resume))
	}
	return m
}
