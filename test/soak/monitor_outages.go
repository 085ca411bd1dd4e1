package soak

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

// The parts of a cluster besides its machines, named as a notification must name them.
const (
	partQuorum = "quorum"
	partEtcd   = "etcd"
)

const (
	// returnLimit is how long a part may stay down after a call before that is a fault. The longest
	// documented wait for a machine is 20 minutes.
	returnLimit = 25 * time.Minute
	// effectLimit is how long after a call a part may start to go down. A config try lasts five minutes.
	effectLimit = 6 * time.Minute
)

// part is something that can be down. Its durations count only the time in which an agent could observe it.
type part struct {
	// m is nil for the quorum and for etcd.
	m    *model.Machine
	name string
	// inService is set once it has worked, and removed once a signed removal has completed.
	inService, removed bool
	firstWorked        time.Time
	// outage is nil while it works. lastDown is the last sample at which it did not.
	outage   *outage
	lastDown time.Time
	upFor    time.Duration
	// takedown is the latest call that can explain an outage, or nil.
	takedown *takedown
	// healthySince is when Healthy began to be shown during a fault, and agentSince is the same for the current agent.
	healthySince, agentSince time.Time
	announcements
}

// outage is one period in which a part does not work.
type outage struct {
	symptom
	// planned is set while a call of Ichor explains it.
	planned bool
	// announced is set once it has lasted and an alarm has named it.
	announced bool
	// observed is how long it has been a fault.
	observed time.Duration
	seen     []string
}

// first reports whether this is the outage's first call with the key.
func (u *outage) first(key string) bool {
	if slices.Contains(u.seen, key) {
		return false
	}
	u.seen = append(u.seen, key)
	return true
}

// symptom says how a part is down. The zero value means that it works.
type symptom struct {
	cause string
	// service is set if the machine is up, and only something on it has failed.
	service bool
	// masked is set if a wider outage, which is a part of its own, hides it from every observer.
	masked bool
}

// takedown is a call that may take a part down.
type takedown struct {
	action string
	boot   int
	age    time.Duration
}

// The actions that take down a whole cluster.
const (
	actionRestore         = "restore"
	actionClusterShutdown = "cluster-shutdown"
)

// restartsServices reports whether the call can restart services, but leaves the machine up.
func (t *takedown) restartsServices() bool {
	return t.action == "config-confirm" || t.action == "restart-service"
}

// faulty reports whether the part is visibly down, and not because of Ichor.
func (p *part) faulty() bool { return p.outage != nil && !p.outage.planned && !p.outage.masked }

// offOnRequest reports whether the part is a machine that has stayed off since its own signed shutdown.
func (p *part) offOnRequest() bool {
	t := p.takedown
	return t != nil && t.action == "shutdown" && !p.m.Powered && p.m.Boot == t.boot
}

func (v *clusterReports) partOf(m *model.Machine) *part {
	n := slices.IndexFunc(v.parts, func(p *part) bool { return p.m == m })
	if n < 0 {
		n, v.parts = len(v.parts), append(v.parts, &part{m: m, name: m.Name})
	}
	return v.parts[n]
}

// recordTakedown notes which parts a call may take down.
func (v *clusterReports) recordTakedown(t taken) {
	all := func(action string) {
		for _, p := range v.parts {
			if !p.offOnRequest() {
				p.takedown = &takedown{action: action}
			}
		}
	}
	m, state := t.Machine, v.w.stateOf(v.c.Name)
	switch {
	case t.restore:
		all(actionRestore)
		return
	case t.Action == "shutdown" && state != nil && state.ShutdownStage() != "":
		all(actionClusterShutdown)
		return
	case t.Action == "remove-member":
		m = m.Etcd.Machine(m.Cluster, t.Member)
	}
	// A try counts because a machine that dies during one looks like a config that locks the agent out.
	actions := []string{"reboot", "shutdown", "legacy-upgrade", "reset-ephemeral", "reset-machine", "leave", "remove-member", "delete-node",
		"config-try", "config-confirm", "restart-service"}
	if m == nil || !slices.Contains(actions, t.Action) {
		return
	}
	live := t.Action == "config-try" || t.Action == "config-confirm"
	if p := v.partOf(m); !live || !p.stillBooting() {
		p.takedown = &takedown{action: t.Action, boot: m.Boot}
	}
}

// stillBooting reports whether a machine has yet to finish the boot that Ichor's reboot began. A live change
// meanwhile does not alter the time that it has for that.
func (p *part) stillBooting() bool {
	afterReboot := p.takedown != nil && p.takedown.action == "reboot"
	return afterReboot && p.outage != nil && p.outage.planned && p.m.Stage == model.StageBooting
}

// callCutOff counts a reboot or a try whose connection broke. No caller can tell a machine that lost power
// at that moment from one that took the call.
func (o *monitor) callCutOff(t taken) {
	if t.Action != "reboot" && t.Action != "config-try" {
		return
	}
	state := o.w.stateOf(t.Machine.Cluster.Name)
	if state == nil {
		return
	}
	if i := o.explains(t, state); i != nil && i.accepted == 0 && i.Operation != "" {
		o.byOperation[i.Operation+" "+t.Action]++
	}
	if o.reports != nil {
		o.reports.of(t.Machine.Cluster).recordTakedown(t)
	}
}

// trackParts advances every part by one sample.
func (v *clusterReports) trackParts() {
	var elapsed time.Duration
	if v.observer != nil {
		elapsed = sampleInterval
	}
	v.trackRemovals()
	serving := false
	for _, m := range v.c.Machines {
		p := v.partOf(m)
		if v.retired(m) || !v.approved(m) {
			p.inService, p.outage = false, nil
			continue
		}
		s := machineSymptom(m)
		if s.cause == noReadyNode && v.observer != nil && !v.reachesMember() {
			s.masked = true // Only a control plane serves the Nodes.
		}
		v.advance(p, s, elapsed)
		serving = serving || p.inService
	}
	if !serving && !v.parts[0].inService {
		return // The cluster is being created.
	}
	var quorum, etcd symptom
	if !hasQuorum(v.c.Cluster) {
		quorum.cause = "is lost"
	}
	if v.c.ReadOnly() {
		etcd = symptom{cause: "refuses writes", masked: quorum.cause != "" || v.membersOutOfSight()}
	}
	v.advance(v.parts[0], quorum, elapsed)
	if !v.reachesMember() {
		elapsed = 0 // Only a member can show etcd's alarms.
	}
	v.advance(v.parts[1], etcd, elapsed)
}

// reachesMember reports whether the observer has a route to an etcd member.
func (v *clusterReports) reachesMember() bool {
	return v.observer != nil && slices.ContainsFunc(v.c.Machines, func(m *model.Machine) bool { return m.Etcd != nil && v.observer.host.routesTo(m) })
}

// membersOutOfSight reports whether the observer reaches no etcd member, and a call explains the
// silence of each.
func (v *clusterReports) membersOutOfSight() bool {
	return v.observer != nil && !slices.ContainsFunc(v.c.Machines, func(m *model.Machine) bool {
		t := v.partOf(m).takedown
		return m.Etcd != nil && (t == nil || t.restartsServices() || v.observer.host.routesTo(m) && !m.LockedOut())
	})
}

// trackRemovals retires the machines that were removed. Other rules check that a completed removal was signed and done.
func (v *clusterReports) trackRemovals() {
	state := v.w.stateOf(v.c.Name)
	if state == nil {
		return
	}
	for _, op := range state.Operations {
		if m := v.c.Machine(op.Target); m != nil && op.Action == schema.ActionRemove && op.Phase == clusterstate.OperationCompleted {
			v.partOf(m).removed = !m.ReinstalledAt.After(op.FinishedAt)
		}
	}
}

// retired reports whether a machine has left on request. Only a signed operation wipes one.
func (v *clusterReports) retired(m *model.Machine) bool { return m.Wiped > 0 || v.partOf(m).removed }

func (v *clusterReports) advance(p *part, s symptom, elapsed time.Duration) {
	if v.observer != nil && (p.m == nil || v.observer.host.routesTo(p.m)) { // Otherwise it cannot see that the part is back.
		p.upFor += elapsed
	}
	if s.cause != "" {
		p.upFor = 0
	}
	v.ageTakedown(p, elapsed)
	if s.cause == "" || !p.inService {
		p.inService, p.outage = s.cause == "", nil
		if p.inService && p.firstWorked.IsZero() {
			p.firstWorked = time.Now()
		}
		return
	}
	if p.outage == nil {
		p.outage = &outage{}
	}
	t := p.takedown
	p.outage.symptom = s
	p.outage.planned = t != nil && (s.service || !t.restartsServices()) || p.name == partQuorum && v.quorumTakenDown() || v.starting(p)
	if !s.masked {
		p.lastDown = time.Now()
	}
	if p.faulty() {
		p.outage.observed += elapsed
	}
}

// starting reports whether a new machine is within the time in which it may fail before its first Ready.
func (v *clusterReports) starting(p *part) bool {
	if p.m == nil || time.Since(p.firstWorked) >= effectLimit {
		return false
	}
	state := v.w.stateOf(v.c.Name)
	return state != nil && state.Machines[p.name] != nil && state.Machines[p.name].LastReconciled.IsZero()
}

// ageTakedown forgets a call once it can no longer explain an outage.
func (v *clusterReports) ageTakedown(p *part, elapsed time.Duration) {
	t := p.takedown
	if t == nil {
		return
	}
	off := func(m *model.Machine) bool { return !m.Powered && m.DownBy == "shutdown" }
	if p.offOnRequest() || t.action == actionClusterShutdown && slices.ContainsFunc(v.c.Machines, off) {
		return // It was asked to stay off until someone powers it on.
	}
	t.age += elapsed
	rebooted := t.boot != 0 && p.m.Boot != t.boot
	// An agent needs a moment to see that a machine is back. Until then, a new fault looks like a slow return.
	if back := p.upFor >= steady; t.age > returnLimit || back && (rebooted || t.age > effectLimit) {
		p.takedown = nil
	}
}

// hasQuorum reports whether a member has a quorum. A sole member keeps it when it is cut off.
func hasQuorum(c *model.Cluster) bool {
	return slices.ContainsFunc(c.Machines, func(m *model.Machine) bool {
		return m.Etcd != nil && m.Etcd.Has(m.Member) && m.Up() && m.Service == "Running" && m.Hung != "etcd" && m.Etcd.QuorumFor(m)
	})
}

// quorumTakenDown reports whether the newest etcd would have a quorum with the members that Ichor took down.
func (v *clusterReports) quorumTakenDown() bool {
	if len(v.c.Etcds) == 0 {
		return false
	}
	e, voters, votes := v.c.Etcds[len(v.c.Etcds)-1], 0, 0
	for _, member := range e.Members {
		if member.Learner {
			continue
		}
		voters++
		var t *takedown
		if m := v.c.Machine(member.Name); m != nil {
			t = v.partOf(m).takedown
		}
		if e.Alive(v.c.Cluster, member.ID) || t != nil && !t.restartsServices() {
			votes++
		}
	}
	return votes > voters/2
}

const noReadyNode = "has no Ready Node"

// machineSymptom returns how a machine is down in the model.
func machineSymptom(m *model.Machine) symptom {
	c := m.Cluster
	// Without a quorum every member is unhealthy, so the quorum stands for the control planes that are up.
	noQuorum := m.ControlPlane() && !hasQuorum(c)
	switch {
	case !m.Powered:
		return symptom{cause: "is off"}
	case m.Stage != model.StageRunning:
		return symptom{cause: fmt.Sprint("is ", cmp.Or(m.Stage, "between two boots")), masked: noQuorum && m.Up()}
	case m.LockedOut():
		return symptom{cause: "is unreachable", service: true}
	case m.Hung == "kubelet":
		return symptom{cause: "has a hung kubelet", service: true}
	case m.ControlPlane() && (m.Etcd == nil || !m.Etcd.Has(m.Member)):
		return symptom{cause: "is not an etcd member", masked: noQuorum}
	case m.ControlPlane() && !m.Etcd.QuorumFor(m):
		return symptom{cause: "is cut off from etcd", masked: noQuorum}
	case m.ControlPlane() && m.API.Crashes:
		return symptom{cause: "has an API server that crashes", service: true}
	case m.Node == nil || m.Node.Ready != fact.Yes:
		// Only a working Kubernetes API has current Nodes, and the agent must be able to reach it.
		readable := slices.ContainsFunc(c.Machines, func(cp *model.Machine) bool { return cp.Serves() && !cp.LockedOut() })
		return symptom{cause: noReadyNode, service: true, masked: !c.Served() || c.ReadOnly() || !readable}
	}
	return symptom{}
}
