package ops

import (
	"cmp"
	"slices"
	"time"

	"ichor.maesh.dev/internal/text/duration"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/healthgate"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

// stopGroup is a set of machines that stop together. Each group is off before the next starts.
type stopGroup int

const (
	// groupUnreachable cannot be sent its call. It comes first, so that a machine that runs behind
	// a broken network pauses the operation before anything else is stopped.
	groupUnreachable stopGroup = iota
	groupWorkers
	groupStorage
	groupFollowers
	groupLeader
	groupAgent
)

// stopSteps are the stored step names of the groups.
var stopSteps = map[stopGroup]string{
	groupUnreachable: "unreachable machines", groupWorkers: "workers", groupStorage: "storage workers",
	groupFollowers: "control planes", groupLeader: "control planes", groupAgent: "agent's machine",
}

// StopBatch limits the calls between two observations. Each observation waits for the machines
// that are already off, so one call per pass would be slow in a large cluster.
const StopBatch = 16

func (c clusterShutdown) controlPlane(name string) bool {
	return c.Next.Machines[name].Role == string(schema.RoleControlPlane)
}

func (c clusterShutdown) group(m *clusterstate.ShutdownMachine) stopGroup {
	switch {
	case !m.Sent && (m.BootID == "" || !c.responds(m)):
		return groupUnreachable
	case m.Name == c.Next.AgentOn:
		return groupAgent
	case m.Name == c.Leader:
		return groupLeader
	case c.controlPlane(m.Name):
		return groupFollowers
	case m.Storage:
		return groupStorage
	}
	return groupWorkers
}

// stop sends the calls of the first group that is not off, and rests once all are.
func (c clusterShutdown) stop() move {
	kubernetesUp := !slices.ContainsFunc(c.Machines, func(m clusterstate.ShutdownMachine) bool { return c.controlPlane(m.Name) && m.Sent })
	if kubernetesUp && !c.survey() {
		return move{}
	}
	groups := map[stopGroup][]*clusterstate.ShutdownMachine{}
	for n := range c.Machines {
		m := &c.Machines[n]
		if why := c.watch(m); why != diag.None {
			return move{Pause: why}
		}
		if !m.Off {
			groups[c.group(m)] = append(groups[c.group(m)], m)
		}
	}
	for group := groupUnreachable; group <= groupAgent; group++ {
		left := groups[group]
		// The leader is last only to avoid elections, so it need not wait out the silence.
		if group == groupFollowers && !slices.ContainsFunc(left, c.responds) && slices.ContainsFunc(groups[groupLeader], c.due) {
			continue
		}
		if len(left) > 0 {
			return c.stopGroup(group, left)
		}
	}
	if c.sent(core.ActShutdown) == 0 {
		return move{Pause: diag.New("no machine responds, so none was shut down").
			With(remedy.Do("check the agent's network").Then(remedy.Resume), remedy.Cancel)}
	}
	return move{Step: clusterstate.ShutdownOff, rest: offMessage(c.ClusterShutdown)}
}

// survey records the etcd leader and the storage workers. It returns false if the decision must be
// repeated with more input.
func (c clusterShutdown) survey() bool {
	first := c.sent(core.ActShutdown) == 0 && healthgate.HasStorage(c.In.GatedRollout())
	c.In.RequestKubernetes()
	if first && c.In.Gates.View == nil {
		c.Plan.NeedGates = true
	}
	if c.In.Kubernetes == nil || first && c.In.Gates.View == nil {
		return false
	}
	for n := range c.Machines {
		m := &c.Machines[n]
		if seen, _ := c.In.Observed(m.Name); seen.Leads() {
			c.Leader = m.Name
		}
		if first {
			node, _ := core.NodeOf(c.In, m.Name)
			m.Storage = m.Storage || c.In.Gates.View.HoldsData(node)
		}
	}
	return true
}

// responds reports whether the machine, or one that cannot be identified, is at its address.
func (c clusterShutdown) responds(m *clusterstate.ShutdownMachine) bool {
	_, ok := c.In.Observed(m.Name)
	return ok || c.In.Unidentified(m.Name)
}

// due reports whether the machine runs the recorded boot and has not had its call.
func (c clusterShutdown) due(m *clusterstate.ShutdownMachine) bool {
	seen, _ := c.In.Observed(m.Name)
	return !m.Sent && m.BootID != "" && seen.BootID == m.BootID && !steps.GoingDown(seen.Stage)
}

// restarted returns why the shutdown must not continue, or diag.None. If the power has failed and returned
// halfway, continuing would stop a cluster that is meant to run.
func (c clusterShutdown) restarted() diag.Message {
	if !slices.ContainsFunc(c.Machines, func(m clusterstate.ShutdownMachine) bool { return !m.Sent && !m.Off }) {
		return diag.None
	}
	for n := range c.Machines {
		if m := &c.Machines[n]; c.newBoot(m) && !m.Sent {
			return diag.Newf("%s has restarted since the shutdown began", m.Name).
				With(remedy.Cancel.When("if the power is back"), remedy.Resume.When("to continue shutting down"))
		} else if c.newBoot(m) {
			return diag.Newf("%s is running again, and is not shut down twice", m.Name).
				With(remedy.Cancel, remedy.Do("power it off yourself").Then(remedy.Resume))
		}
	}
	return diag.None
}

func (c clusterShutdown) newBoot(m *clusterstate.ShutdownMachine) bool {
	seen, _ := c.In.Observed(m.Name)
	return m.BootID != "" && seen.BootID != "" && seen.BootID != m.BootID
}

// watch tracks a machine's silence. It returns why the operation must pause, or diag.None.
func (c clusterShutdown) watch(m *clusterstate.ShutdownMachine) diag.Message {
	seen, _ := c.In.Observed(m.Name)
	switch {
	case (m.Sent || m.Off) && c.newBoot(m), seen.Mode == talos.ModeMaintenance:
		m.Off = true // The recorded boot has ended.
		return diag.None
	case c.responds(m):
		m.SilentSince, m.Heartbeat, m.Off, m.Witnessed = time.Time{}, time.Time{}, false, false
		return c.ignoredCall(m)
	case m.Off:
		return diag.None
	case c.In.Seen[m.Name].Unwitnessed:
		m.SilentSince = time.Time{}
		return diag.None
	}
	node, known := core.NodeOf(c.In, m.Name)
	if known && !node.Heartbeat.Equal(m.Heartbeat) {
		if !m.Heartbeat.IsZero() && c.Op.Step == stopSteps[c.group(m)] && c.Since() >= c.In.Timing.Patience {
			return diag.Newf("%s is unreachable, but Kubernetes still gets its heartbeats", m.Name).
				With(remedy.Do("repair the network or power it off yourself").Then(remedy.Resume))
		}
		m.SilentSince, m.Heartbeat = time.Time{}, node.Heartbeat
	}
	if m.SilentSince.IsZero() {
		m.SilentSince = c.In.Timestamp()
	} else if c.In.ElapsedAtLeast(m.SilentSince) >= c.In.Timing.Silent {
		// The last known boot tells a repaired network from returning power.
		m.Off, m.Witnessed, m.BootID = true, known, cmp.Or(m.BootID, c.Next.Machines[m.Name].BootID, "unknown")
	}
	return diag.None
}

// ignoredCall returns a message if a machine still runs normally long after its call. Talos drops
// a request that arrives during another sequence.
func (c clusterShutdown) ignoredCall(m *clusterstate.ShutdownMachine) diag.Message {
	seen, _ := c.In.Observed(m.Name)
	if !m.Sent || seen.BootID != m.BootID || steps.GoingDown(seen.Stage) || c.Since() < c.In.Timing.Patience {
		return diag.None
	}
	return diag.Newf("%s is still running, and the shutdown request is not sent twice", m.Name).
		With(remedy.Do("power it off yourself").Then(remedy.Resume), remedy.Cancel.Then(remedy.Do("sign a new shutdown")))
}

// stopGroup sends the group's remaining calls, or waits for its machines.
func (c clusterShutdown) stopGroup(group stopGroup, left []*clusterstate.ShutdownMachine) move {
	step := stopSteps[group]
	var calls []core.Action
	var names []string
	for _, m := range left {
		names = append(names, m.Name)
		seen, _ := c.In.Observed(m.Name)
		if !c.due(m) {
			if c.Op.Step == step && c.timedOut(c.In.Timing.Return) && c.In.WatchedFor(c.In.Timing.Silent) {
				if c.In.Seen[m.Name].Unwitnessed {
					return move{Pause: diag.Newf("cannot confirm that %s is off: %s", m.Name, unwitnessedSilence)}
				}
				return move{Pause: diag.Newf("%s is not off after %s", m.Name, duration.Format(c.In.Timing.Return)).
					With(remedy.Do("check its console, and wait until it is off").Then(remedy.Resume))}
			}
			continue
		}
		if why := c.mayNotStop(m.Name, seen); why != diag.None {
			return move{Pause: why}
		}
		// Force skips the drain, which has nowhere to move pods. Talos still stops them gracefully.
		call := core.Action{Kind: core.ActShutdown, Owner: clusterstate.OwnerOperation, Machine: m.Name, UUID: seen.UUID, Boot: m.BootID, Force: true, Operation: c.Op.Digest,
			Lock: core.OperationLock(c.Op.Digest), Facts: map[string]string{"boot": m.BootID, "force": "yes"}, Why: diag.New("shutting down " + m.Name)}
		if group == groupAgent {
			call.StopsAgent = true
			call.Facts["last"] = "yes"
		}
		calls = append(calls, call)
	}
	if len(calls) == 0 {
		return move{Step: step, Wait: diag.Newf("waiting for %s of silence from %s", duration.Format(c.In.Timing.Silent), SomeOf(names))}
	}
	return move{Step: step, act: &calls[0], more: calls[1:min(len(calls), StopBatch)]}
}

// resolveClusterShutdown ends an intent as soon as its call can no longer arrive, so that machines
// stop in parallel. The operation's record keeps the call from being repeated.
func resolveClusterShutdown(in *core.Input, next *clusterstate.State, intent clusterstate.Intent) steps.Outcome {
	if intent.Outcome != clusterstate.OutcomeOK && !steps.Elapsed(in, next, intent, in.Timing.Call) {
		return steps.Waiting(diag.Newf("%s has not acknowledged the shutdown request", intent.Machine))
	}
	ShutdownSent(next, intent)
	return steps.Done(cmp.Or(intent.Message, diag.New("it counts as sent, and is not repeated")))
}

// ShutdownSent records a cluster shutdown's call. Once the agent's own machine has accepted it, the
// operation rests at once, because nothing will be left to observe that machine.
func ShutdownSent(s *clusterstate.State, intent clusterstate.Intent) {
	op := core.AcceptedOperation(s, intent.Operation)
	m := op.Shutdown.Machine(intent.Machine)
	if m == nil {
		return
	}
	m.Sent, op.StepSince = true, intent.At // Timeouts count from the latest call.
	if intent.Facts.StopsAgent && intent.Outcome == clusterstate.OutcomeOK {
		op.Phase = clusterstate.OperationShutDown
		op.Message = offMessage(op.Shutdown)
		recordStep(op, clusterstate.ShutdownOff, intent.At)
		core.ReleaseLock(s, core.OperationLock(op.Digest))
		s.Standing = clusterstate.StandingShutDown
		s.Ready.Set(false, "ShutDown", diag.Newf("%s: %s", op.Name, op.Message), intent.At)
	}
}
