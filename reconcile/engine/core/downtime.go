package core

import (
	"slices"
	"time"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/health"
	"ichor.maesh.dev/talos/secretbundle"
)

// Conditions that record a fault whatever the Ready condition reports. Each stays until an
// observation shows that the fault is over, so that a repair in progress does not hide it.
const (
	// ConditionDown marks a machine that is unreachable or failing although Ichor did not take it down.
	ConditionDown = "Down"
	// ConditionNoQuorum marks the control planes while etcd has no quorum.
	ConditionNoQuorum = "EtcdNoQuorum"
)

// Startup is how long a new machine or a restarted kubelet may fail before it counts as down.
const Startup = 5 * time.Minute

// Downtime tells which machines may be down because of the agent's own work.
type Downtime struct {
	state *clusterstate.State
	now   time.Time
	// changing are the machines that a call is interrupting.
	changing []string
	// returned are those of them that have been healthy since their reboot.
	returned []string
	// restarting are the machines on which work restarts components, and never the machine.
	restarting []string
	// restartingEtcd are those of them whose new config makes Talos restart etcd.
	restartingEtcd []string
	// controlPlanes is set during a restore, and api while etcd and the Kubernetes API are
	// interrupted, which can fail the components of any running machine.
	controlPlanes, api bool
}

// disruptive are the calls after which a machine may be down.
var disruptive = append([]ActionKind{ActRemoveMember}, EndsBoot...)

// reportDelay is how long Talos and the agent may take to show that an interruption has ended.
const reportDelay = 30 * time.Second

// PlannedDowntime derives the downtime from the calls that were sent. Work that has not sent one,
// has stopped, is paused or was abandoned explains nothing.
func PlannedDowntime(s *clusterstate.State, now time.Time, paused bool) Downtime {
	d := Downtime{state: s, now: now}
	if op := ShuttingDown(s); op != nil {
		d.addShutdown(op)
	}
	for _, op := range s.Operations {
		if op.Phase == clusterstate.OperationShutDown && op.Kind == string(schema.OperationNode) {
			d.addNodeShutdown(op)
		}
	}
	// Work has a timeout, but only a process that continues it stores that.
	abandoned := !s.Latest.IsZero() && now.Sub(s.Latest) > DefaultTiming().Return
	if !paused && !abandoned {
		d.addRunningWork()
	}
	members, interrupted := 0, false
	for name, m := range s.Machines {
		if m.MemberID != "" {
			members, interrupted = members+1, interrupted || d.interrupted(name)
		}
	}
	d.api = d.api || members <= 2 && interrupted
	return d
}

// addNodeShutdown adds a machine that was shut down, until its next boot has ended or is overdue.
func (d *Downtime) addNodeShutdown(op *clusterstate.OperationState) {
	m := d.state.Machines[op.Target]
	if m == nil {
		return
	}
	off := op.BootID == "" || m.BootID == op.BootID
	starting := m.Unhealthy != nil && Responds(m) && d.now.Sub(m.Unhealthy.Since) < DefaultTiming().Return
	switch {
	case off:
		d.changing = append(d.changing, op.Target)
	case m.Unhealthy == nil:
		d.returned = append(d.returned, op.Target)
	case starting && !m.DownSince.After(op.StepSince):
		d.changing = append(d.changing, op.Target)
	}
}

// addShutdown adds the machines that a cluster shutdown has stopped.
func (d *Downtime) addShutdown(op *clusterstate.OperationState) {
	if op.Shutdown == nil || op.Step == clusterstate.ShutdownReturning && d.now.Sub(op.StepSince) >= DefaultTiming().Return {
		return
	}
	for _, stopped := range op.Shutdown.Machines {
		m := d.state.Machines[stopped.Name]
		if m == nil || !stopped.Sent {
			continue
		}
		ranSince := Responds(m) || m.BootID != stopped.BootID
		if op.Phase == clusterstate.OperationPaused && ranSince {
			continue
		}
		d.addReboot(stopped.Name, stopped.BootID, op.StepSince)
		d.api = d.api || d.isControlPlane(stopped.Name)
	}
}

func (d *Downtime) addRunningWork() {
	s := d.state
	add := func(name string, interrupted bool) {
		if interrupted {
			d.restarting = append(d.restarting, name)
		}
	}
	// A call that only restarts components does not explain why a machine is silent.
	answers := func(name string) bool { return s.Machines[name] != nil && Responds(s.Machines[name]) }
	for name, m := range s.Machines { // The API server returns only a while after the kubelet restart that moves a virtual IP.
		add(name, m.VIPMoves > 0 && m.Unhealthy != nil && Responds(m) && d.now.Sub(m.Unhealthy.Since) < 3*reportDelay)
	}
	if h := s.Handover; h != nil { // A controller manager exits when its lease is released.
		add(h.Machine, answers(h.Machine) && d.now.Sub(h.ReleasedAt) < 3*reportDelay)
	}
	for _, f := range s.Flights {
		if s.Observing {
			break // The flights are only remembered.
		}
		if r := f.Rollout; r != nil && r.Stopped == diag.None {
			if r.RestartsEtcd {
				d.restartingEtcd = append(d.restartingEtcd, r.Machine)
			}
			switch r.Phase {
			case clusterstate.PhaseDrain, clusterstate.PhaseStage, clusterstate.PhaseAgain, clusterstate.PhaseLater:
			case clusterstate.PhaseReboot, clusterstate.PhaseUncordon:
				d.addRecentReboot(r.Machine, r.BootID, r.Since)
			case clusterstate.PhaseTry, clusterstate.PhaseTried: // A tried config can lock the agent out until Talos rolls it back.
				add(r.Machine, answers(r.Machine) || d.now.Sub(r.Since) < TryTimeout(DefaultTiming(), d.isControlPlane(r.Machine))+reportDelay)
			default:
				add(r.Machine, answers(r.Machine))
			}
		}
		if n := f.Node; n != nil && n.Stopped == diag.None && (n.Phase == clusterstate.UpgradeReboot || n.Phase == clusterstate.UpgradeUncordon) {
			d.addRecentReboot(n.Machine, n.BootID, n.Since)
		}
		if c := f.Component; c != nil {
			add(c.Machine, c.Stopped == diag.None && answers(c.Machine))
		}
	}
	for _, op := range s.Operations {
		switch {
		case op.Phase != clusterstate.OperationRunning:
		case op.Kind == string(schema.OperationEtcdRestore):
			// A restore waits for an hour before it pauses, which is too long to be silent.
			if op.Marked && d.now.Sub(op.StepSince) < DefaultTiming().Return {
				d.controlPlanes = true
				d.api = true
			}
		case op.Kind == string(schema.OperationCARotation):
			if r := s.Rotation; r != nil && s.Machines[r.Machine] != nil {
				add(r.Machine, (Responds(s.Machines[r.Machine]) || Trying(s, r.Machine)) && d.now.Sub(r.Since) < DefaultTiming().ComeBack)
				if r.Authority == string(secretbundle.AuthorityEtcd) {
					d.restartingEtcd = append(d.restartingEtcd, r.Machine)
				}
			}
		case op.Failure != diag.None: // It has stopped, and only uncordons its machine before it pauses.
		case slices.ContainsFunc(disruptive, func(k ActionKind) bool { return op.Sent[string(k)] > 0 }):
			d.addRecentReboot(op.Target, op.BootID, op.StepSince)
		case op.Sent[string(ActRestartService)] > 0 && answers(op.Target):
			d.addRecentReboot(op.Target, op.BootID, op.StepSince)
		}
	}
	for _, i := range s.Intents() {
		if d.interrupts(i) {
			d.changing = append(d.changing, i.Machine)
			d.returned = slices.DeleteFunc(d.returned, func(name string) bool { return name == i.Machine })
		}
	}
}

// interrupts reports whether a pending call may be why its machine fails.
func (d *Downtime) interrupts(i *clusterstate.Intent) bool {
	switch kind := ActionKind(i.Action); kind {
	case ActDefragment: // The call returns when the member works again.
		return i.Outcome != clusterstate.OutcomeOK || d.now.Sub(i.OutcomeAt) < reportDelay
	case ActRestartService: // Restarting containerd also restarts the Talos API.
		m := d.state.Machines[i.Machine]
		return m != nil && Responds(m) || i.Outcome == "" || d.now.Sub(i.OutcomeAt) < reportDelay
	default:
		return slices.Contains(disruptive, kind)
	}
}

// addRecentReboot adds a reboot until it is overdue. Work that rests, as during a cluster shutdown or on a
// paused machine, never reaches its own timeout.
func (d *Downtime) addRecentReboot(name, boot string, since time.Time) {
	if d.now.Sub(since) <= DefaultTiming().Return+reportDelay {
		d.addReboot(name, boot, since)
	}
}

// addReboot adds a machine that a call interrupted in the given boot, which may be "". The work can
// outlast the machine's return, for example while it cannot uncordon the Node.
func (d *Downtime) addReboot(name, boot string, since time.Time) {
	if m := d.state.Machines[name]; m != nil {
		if m.DownSince.After(since) {
			return // It failed again after it had returned.
		}
		if boot != "" && m.BootID != boot && m.Unhealthy == nil {
			d.returned = append(d.returned, name)
		}
	}
	d.changing = append(d.changing, name)
}

func (d Downtime) interrupted(name string) bool {
	return slices.Contains(d.changing, name) || slices.Contains(d.restarting, name)
}

// OnlyRestarts reports whether the work on a machine explains failing components, but no reboot.
func (d Downtime) OnlyRestarts(name string) bool {
	return slices.Contains(d.restarting, name) && !slices.Contains(d.changing, name) && !d.controlPlanes
}

// Returned reports whether the machine is healthy after its reboot, so that its next failure is a fault.
func (d Downtime) Returned(name string) bool { return slices.Contains(d.returned, name) }

// ControlPlane reports whether the agent is interrupting a control plane.
func (d Downtime) ControlPlane() bool {
	return d.controlPlanes || slices.ContainsFunc(slices.Concat(d.changing, d.restarting), d.isControlPlane)
}

func (d Downtime) isControlPlane(name string) bool {
	m := d.state.Machines[name]
	return m != nil && m.Role == string(schema.RoleControlPlane)
}

// Etcd reports whether etcd may have no quorum on purpose.
func (d Downtime) Etcd() bool { return d.api }

// Explains reports whether the machine may be down on purpose.
func (d Downtime) Explains(name string) bool {
	m := d.state.Machines[name]
	movedVIP := m.VIPMoves > 0 && m.Unhealthy != nil && d.now.Sub(m.Unhealthy.Since) < Startup
	switch {
	case d.interrupted(name), d.controlPlanes && d.isControlPlane(name):
		return true
	default:
		return Responds(m) && (d.api || movedVIP)
	}
}

// ExplainsFailure is Explains for a machine that was observed, and so shows what fails.
func (d Downtime) ExplainsFailure(name string, seen Seen) bool {
	if !d.Explains(name) {
		return false
	}
	// A live change explains no failure of a member's etcd, apart from a restart that it asks for.
	isMember := d.state.Machines[name].MemberID != ""
	etcdRestarts := slices.Contains(d.restartingEtcd, name) && !seen.Etcd.CrashLooping()
	etcdBroke := isMember && EtcdFails(seen) && !etcdRestarts
	if etcdBroke && d.OnlyRestarts(name) {
		return false
	}
	// A kubelet stays healthy without the Kubernetes API.
	if Problems(seen).Has(health.Kubelet) {
		return d.controlPlanes || d.interrupted(name)
	}
	return true
}

// Responds reports whether a machine answered with a config when the state was written.
func Responds(m *clusterstate.MachineState) bool {
	return m.Unhealthy == nil || !m.Unhealthy.Since.IsZero()
}
