package opplan

import (
	"slices"
	"time"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos"
)

// rehearse runs the agent's own checks on what it last observed, and blocks the plan if they
// refuse. While other work is in progress it only warns, because that work changes the facts.
func (d *description) rehearse(m *schema.TalosMachine) {
	if m == nil || !m.Spec.Approved || len(d.plan.Blockers) > 0 || d.state == nil {
		return
	}
	name := m.Metadata.Name
	if memory := d.state.Machines[name]; memory == nil || !memory.Managed {
		return
	} else if d.failing(name) {
		// The state does not record which components fail, and the checks of a repair depend on that.
		d.warn("%s is not Ready (%s); the operation pauses if it would cost etcd its quorum", name, readout.Of(memory.Ready).Reason)
		return
	}
	if !core.Bootstrapped(d.state) {
		return
	}
	decision := steps.NewDecision(d.recordedInput())
	decision.Next.Machines[name].DefaultEntry = nil // The state lacks the boot entries, so bootEntries reports that doubt.
	refuse, wait := checkRecorded(ops.Situation{Decision: decision, Op: &clusterstate.OperationState{}, Spec: d.spec})
	switch {
	case refuse != diag.None && d.state.Lock == nil && d.state.LoneIntent() == nil:
		d.refuse(refuse)
	case refuse != diag.None:
		d.warn("it pauses if this still holds when its turn comes: %s", refuse)
	case wait != diag.None && d.spec.Node.Action != schema.ActionRemove: // A removal's steps name its waits.
		d.warn("it waits: %s", wait)
	}
}

// Refuses reports whether the plan of a node action would be blocked once no other operation is in
// its way.
func Refuses(cluster core.Cluster, state *clusterstate.State, now time.Time, node schema.NodeOperation) bool {
	spec := schema.OperationSpec{Kind: schema.OperationNode, CreatedAt: now, Node: &node}
	d := &description{cluster: cluster, state: state, spec: spec}
	describers[subjectOf(spec.Type())](d)
	d.bootEntries()
	return len(d.plan.Blockers) > 0
}

// checkRecorded runs the checks of a node action that need only the facts in the state.
func checkRecorded(s ops.Situation) (refuse, wait diag.Message) {
	switch s.Spec.Node.Action {
	case schema.ActionReboot, schema.ActionShutdown, schema.ActionRemove:
		proc, _ := ops.ProcedureFor(s.Spec)
		return proc.Check(s)
	case schema.ActionEtcdDefrag, schema.ActionEtcdForfeit:
		_, _, refuse = s.Member()
		return refuse, diag.None
	case schema.ActionUpgrade, schema.ActionRestartService:
		m, refuse := s.Target(s.Spec.Node.MachineRef)
		if refuse == diag.None {
			_, refuse = s.Ours(m)
		}
		if refuse != diag.None || s.Spec.Node.Action != schema.ActionUpgrade || ops.SkipsKubernetesSoak(s) {
			return refuse, diag.None
		}
		if core.IsControlPlane(m) {
			return s.CheckControlPlane(m.Metadata.Name)
		}
		return s.CheckCapacity(m.Metadata.Name, schema.ActionUpgrade, s.Spec.Node.SkipDrain), diag.None
	}
	return diag.None, diag.None
}

// unreachable reports whether a machine did not respond when the agent last observed it.
func (d *description) unreachable(name string) bool {
	if d.state == nil || d.state.Machines[name] == nil {
		return false
	}
	memory := d.state.Machines[name]
	silent := core.RecordedDown(d.state, name) && memory.Unhealthy.Since.IsZero()
	busy := []string{"Upgrading", "UpgradeStopped", "RollingOut", "RolloutStopped", "Rebooting", "Operating", "ShutDown"}
	why := readout.Of(memory.Ready).Reason
	return why == "Unreachable" || silent && slices.Contains(busy, why)
}

// failing reports whether a machine responded and was not ready when the agent last observed it.
func (d *description) failing(name string) bool {
	return d.lastSeen(name) == "NotReady" || d.state != nil && core.RecordedDown(d.state, name) && !d.unreachable(name)
}

// recordedInput rebuilds observations from the state. What the state does not record is assumed to
// be healthy, so that a plan is never blocked by a guess.
func (d *description) recordedInput() *core.Input {
	in := &core.Input{Cluster: d.cluster, State: d.state, Seen: map[string]core.Seen{}, Now: d.spec.CreatedAt.Add(time.Hour), Timing: core.DefaultTiming()}
	var members []talos.EtcdMember
	for name, memory := range d.state.Machines {
		if id, is := core.MemberKey(memory.MemberID); is && !memory.Removed {
			members = append(members, talos.EtcdMember{ID: id, Name: name})
		}
	}
	for name, memory := range d.state.Machines {
		if d.unreachable(name) {
			in.Seen[name] = core.Seen{Observation: talos.Observation{Problem: "it did not respond to the agent"}}
			continue
		}
		o := talos.Observation{Mode: talos.ModeConfigured, UUID: in.UUID(name), BootID: "recorded", Stage: "running", Ready: !d.failing(name),
			NodeReady: fact.Yes, Unschedulable: fact.No}
		if id, is := core.MemberKey(memory.MemberID); is && readout.Of(memory.Ready).Reason != "EtcdUnhealthy" {
			o.Etcd = talos.EtcdObservation{MemberID: id, Members: members, ServiceHealthy: fact.Yes}
		}
		in.Seen[name] = core.Seen{Observation: o, Config: core.ConfigView{Active: "recorded"}}
	}
	return in
}
