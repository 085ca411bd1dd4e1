package ops

import (
	"cmp"
	"slices"

	"ichor.maesh.dev/internal/text/duration"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// offMessage reports what is known about each machine, and no more.
func offMessage(c *clusterstate.ClusterShutdown) diag.Message {
	var unconfirmed, unwitnessed, skipped []string
	for _, m := range c.Machines {
		switch {
		case !m.Sent:
			skipped = append(skipped, m.Name)
		case !m.Off:
			unconfirmed = append(unconfirmed, m.Name)
		case !m.Witnessed:
			unwitnessed = append(unwitnessed, m.Name)
		}
	}
	parts := []diag.Message{diag.New("the cluster is shut down; power the machines on in any order"), c.Note}
	add := func(format string, names []string) {
		if len(names) > 0 {
			parts = append(parts, diag.Newf(format, SomeOf(names)))
		}
	}
	add("%s accepted the request but runs the agent, so check that it is off before you cut the power", unconfirmed)
	add("silent, but not confirmed by Kubernetes: %s", unwitnessed)
	add("already unreachable, and sent no request: %s", skipped)
	return diag.Join(parts...)
}

// awaitReturn rests until every machine that was shut down is healthy in a new boot, and at most
// for the return timeout after the first has restarted. It does not wait for those that were down before.
func (c clusterShutdown) awaitReturn() move {
	var stopped, back int
	var missing string
	var unhealthy diag.Message
	for n := range c.Machines {
		m := &c.Machines[n]
		seen, ok := c.In.Observed(m.Name)
		if ok && m.BootID != "" && seen.BootID == m.BootID {
			if why := c.stillRuns(m, seen); why != diag.None {
				return move{Pause: why}
			}
		}
		switch {
		case !m.Sent:
			continue
		case !ok || seen.BootID == m.BootID:
			missing = cmp.Or(missing, m.Name+" is not back")
		default:
			back++
		}
		stopped++
	}
	if back == 0 && !c.etcdHasRestarted() {
		return move{Step: clusterstate.ShutdownOff, rest: offMessage(c.ClusterShutdown)}
	}
	for _, m := range c.Machines {
		if m.Sent && missing == "" && unhealthy == diag.None {
			unhealthy = c.notHealthy(m)
		}
	}
	count := plural.Of(stopped, "machine", "machines")
	if why := cmp.Or(diag.New(missing), unhealthy); why != diag.None {
		return c.awaitRest(diag.Newf("%d of %s restarted, and %s", back, count, why))
	}
	if c.Etcd.ReadOnly() { // Kubernetes cannot confirm that the machines are Ready.
		return move{Step: clusterstate.ShutdownReturning, Done: diag.Newf("the cluster is back: %s restarted, but %s", count, c.Etcd.DescribeAlarms())}
	}
	return move{Step: clusterstate.ShutdownReturning, Done: diag.Newf("the cluster is back: %s restarted and Ready, and %s", count, core.CountMembers(c.Etcd))}
}

// etcdHasRestarted reports whether etcd responds after a machine has restarted. Control planes that
// lost their power before their call can start by themselves, while the machines that were shut down stay off.
func (c clusterShutdown) etcdHasRestarted() bool {
	return c.Etcd.Known && slices.ContainsFunc(c.Machines, func(m clusterstate.ShutdownMachine) bool { return c.newBoot(&m) })
}

// awaitRest waits for the machines that are not back or not healthy. After the return timeout, they
// are ordinary failures, whose repairs and alerts the operation must not hold.
func (c clusterShutdown) awaitRest(progress diag.Message) move {
	limit := c.In.Timing.Return
	if c.Op.Step != clusterstate.ShutdownReturning || !c.timedOut(limit) {
		return move{Step: clusterstate.ShutdownReturning, rest: progress.With(remedy.Run("ichor operation cancel %s", c.Op.Name).When("to stop waiting"))}
	}
	if !c.Etcd.Known {
		return move{Done: diag.Newf("etcd is not back after %s: %s", duration.Format(limit), progress), cancelled: true}
	}
	return move{Done: diag.Newf("etcd is back, and the wait ended after %s: %s", duration.Format(limit), progress)}
}

// ReportReturn updates the status of a cluster shutdown whose machines have restarted while no agent runs.
// An observation advances no operation, so the status would still ask to power them on, or to resume.
func ReportReturn(in *core.Input, s *clusterstate.State) {
	reportObsoleteShutdowns(in, s)
	op := core.ShuttingDown(s)
	if op == nil || op.Shutdown == nil || s.Standing != clusterstate.StandingShutDown {
		return
	}
	var stopped, back int
	for _, m := range op.Shutdown.Machines {
		if !m.Sent {
			continue
		}
		stopped++
		seen, _ := in.Observed(m.Name)
		if seen.BootID != "" && seen.BootID != m.BootID {
			back++
		}
	}
	if back == 0 {
		return
	}
	complete := remedy.Apply.As("complete the operation")
	remedies := []remedy.Remedy{complete}
	if back < stopped {
		remedies = []remedy.Remedy{complete.When("once all are on"), core.Cancel(op).When("to stop waiting")}
	}
	op.Step = clusterstate.ShutdownReturning
	op.Message = diag.Newf("%d of %s restarted", back, plural.Count(stopped, "machine")).With(remedies...)
	s.Ready.Reword("ShutDown", diag.Newf("%s: %s", op.Name, op.Message))
}

// stillRuns returns why a machine in its old boot contradicts the phase ShutDown, or diag.None. The
// agent's own machine may still be stopping.
func (c clusterShutdown) stillRuns(m *clusterstate.ShutdownMachine, seen core.Seen) diag.Message {
	if m.Off && !steps.GoingDown(seen.Stage) || c.Since() >= c.In.Timing.Return {
		return diag.Newf("%s has not shut down: it responds with its old boot ID", m.Name).
			With(remedy.Resume.When("to continue shutting down"), remedy.Cancel)
	}
	return c.ignoredCall(m)
}

// notHealthy returns what a restarted machine still lacks, or diag.None.
func (c clusterShutdown) notHealthy(m clusterstate.ShutdownMachine) diag.Message {
	if c.Next.Bootstrap == nil || c.controlPlane(m.Name) && c.Etcd.Known && !c.Etcd.IsVoter(m.Name) {
		return diag.None // It needs a bootstrap or a join repair, which wait for this operation.
	}
	var drain *clusterstate.Evacuation
	step := steps.Disrupt(c.Decision, steps.Disruption{Machine: m.Name, Boot: m.BootID, Record: &drain}, steps.StageReturn)
	if step.Stage == steps.StageDone {
		return diag.None
	}
	return cmp.Or(step.Wait, diag.New("its Node has not been read"))
}
