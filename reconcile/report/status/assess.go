package status

import (
	"cmp"
	"fmt"
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
)

// Health is whether a cluster works, regardless of whether it matches Git.
type Health struct {
	// Status is Healthy, Degraded, Progressing (it is being created, restored or started), Suspended
	// (it is shut down) or Unknown.
	Status  string `json:"status"`
	Message string `json:"message"`
}

// Assess derives Problems, Health, Sync and Verdict from the other fields. Call it after changing those. It
// is the only place that decides what is wrong with a cluster; every report reads its result.
func (c *ClusterStatus) Assess() {
	if len(c.Unknown) > 0 {
		c.assessWithoutState()
		return
	}
	c.Problems = c.problems()
	attempted := c.Revision.Applied
	if r := c.Revision.Refused; r != nil {
		attempted = r.Commit
	}
	c.Health, c.Sync.Attempted, c.Sync.CommitOutcome = c.health(), c.Commit(attempted), c.OutcomeOf(attempted)
	c.Sync.Held = c.heldCommit()
	c.Sync.Failed = c.failedCommit()
	c.Sync.WaitingFor = ""
	switch c.Sync.Result {
	case clusterstate.ResultSuccess:
		c.Sync.LastSuccessful = new(c.Sync.Attempted)
	case clusterstate.ResultPending:
		c.Sync.WaitingFor = c.wait().Reason
		if c.stale() {
			c.Sync.Result = resultUnknown
		}
	}
	c.WaitsOn = c.waitsOn()
	c.Verdict = c.verdict()
}

// problems returns what is wrong, worst first.
func (c *ClusterStatus) problems() []Problem {
	if c.Reason == "NoCluster" {
		return c.problemsOfRetired()
	}
	list := slices.Concat(c.agentProblems(), c.refusedCommit(), c.expiringCAs(), c.interruptedOperations())
	if !c.stale() {
		list = slices.Concat(list, c.downMachines(), c.reportedProblems(), c.pausedOperations(), c.backupProblems(), c.missingBackup())
	}
	for n, p := range list {
		if p.Since == "" && c.starts != nil {
			list[n].Since = OptionalTime((*c.starts)[p.ID])
		}
	}
	c.noteRecoveries(list)
	c.noteReturns(list)
	c.describeHolds(list)
	slices.SortStableFunc(list, CompareProblems)
	if p := xslices.Find(list, blamesCommit); p != nil {
		p.Changed = c.changed
	}
	c.linkProblems(list)
	c.offerDowngrades(list)
	c.deferToEtcd(list)
	for n, p := range list {
		list[n] = c.complete(p)
	}
	return append([]Problem{}, list...)
}

// noteRecoveries lowers a stopped rollout to a fault once its machines are healthy. Its cause describes the past.
func (c *ClusterStatus) noteRecoveries(list []Problem) {
	for n, p := range list {
		if p.Reason != "RolloutStopped" || len(p.Machines) == 0 {
			continue
		}
		if !c.anyMember(func(m MachineStatus) bool { return !m.Healthy && slices.Contains(p.Machines, m.Name) }) {
			list[n].Severity = reason.Fault
			list[n].Cause += fmt.Sprintf(" (%s is healthy now)", cmp.Or(p.Subject.Name, p.Machines[0]))
		}
	}
}

// noteReturns updates the problem of stopped work whose machine is back with the change, but has yet to stay healthy.
func (c *ClusterStatus) noteReturns(list []Problem) {
	first := remedy.Do("wait until it has stayed healthy")
	if c.Runner == remedy.NoAgent {
		first = remedy.Apply.When("to see whether it stays healthy")
	}
	for n, p := range list {
		name := p.Subject.Name
		stopped := p.Reason == "RolloutStopped" || p.Reason == "UpgradeStopped"
		if !stopped || !c.anyMember(func(m MachineStatus) bool { return m.Name == name && m.recovering() && !m.rolledBack }) {
			continue
		}
		list[n].Cause += fmt.Sprintf(" (%s is back now)", name)
		others := xslices.Filter(p.Remedies, func(r remedy.Remedy) bool { return !remedy.Same(r, core.RemoveGone(name)) })
		list[n].Remedies = remedy.Merge([]remedy.Remedy{first}, others)
	}
}

func (m MachineStatus) recovering() bool {
	down := m.down()
	return down != nil && down.Reason == "Stabilizing"
}

func (c *ClusterStatus) health() Health {
	if c.stale() || c.Reason == "NoCluster" || c.Reason == "" {
		return Health{reason.HealthUnknown, "no agent observes the cluster"}
	}
	if c.Revision.Observed == "" && len(c.Machines) == 0 {
		return Health{reason.HealthUnknown, "its machines have not been observed"}
	}
	if c.unobserved {
		return Health{reason.HealthUnknown, "the agent cannot observe its machines"}
	}
	worst := slices.IndexFunc(c.Problems, func(p Problem) bool { return p.Degrades })
	ofCluster := worst >= 0 && c.Problems[worst].Kind != KindMachine
	shutDown := c.Reason == "ShutDown" || c.Reason == "ShuttingDown"
	switch {
	case shutDown && !c.poweredOn():
		return Health{reason.HealthSuspended, c.Message}
	case shutDown && worst < 0:
		return Health{reason.HealthProgressing, c.Message}
	case worst < 0 && c.allShutDown():
		return Health{reason.HealthSuspended, "no machine runs, because of a signed shutdown"}
	case c.Reason == "Restoring", !ofCluster && c.beingCreated():
		return Health{reason.HealthProgressing, c.Message}
	case ofCluster && isHold(c.Problems[worst]):
		return Health{reason.HealthDegraded, c.holdHealth(c.Problems[worst])}
	case ofCluster:
		return Health{reason.HealthDegraded, c.Problems[worst].Title + "; " + c.countMachines()}
	case worst >= 0:
		return Health{reason.HealthDegraded, c.countMachines()}
	}
	return Health{reason.HealthHealthy, c.countMachines()}
}

// poweredOn reports whether machines have returned from a cluster shutdown.
func (c *ClusterStatus) poweredOn() bool {
	return slices.ContainsFunc(c.Operations, func(op OperationStatus) bool {
		return op.Phase == string(clusterstate.OperationShutDown) && op.Step == clusterstate.ShutdownReturning
	})
}

// allShutDown reports whether a shutdown has left no machine, whatever reason the cluster shows.
func (c *ClusterStatus) allShutDown() bool {
	off := slices.ContainsFunc(c.Operations, func(op OperationStatus) bool { return op.Phase == string(clusterstate.OperationShutDown) })
	return off && !c.poweredOn() && !c.anyMember(func(m MachineStatus) bool { return m.Healthy })
}

// beingCreated reports whether no etcd member is known, or no machine has worked yet.
func (c *ClusterStatus) beingCreated() bool {
	return !slices.ContainsFunc(c.Machines, func(m MachineStatus) bool { return m.EtcdMember != "" }) ||
		!slices.ContainsFunc(c.Machines, func(m MachineStatus) bool { return m.Healthy || m.Managed && !m.starting || m.down() != nil })
}

func (c *ClusterStatus) countMachines() string {
	healthy, total := 0, 0
	var down, planned, waiting []string
	for _, m := range c.Machines {
		if !m.member() {
			continue
		}
		total++
		switch condition := m.down(); {
		case condition != nil:
			down = append(down, fmt.Sprintf("%s (%s)", m.Name, condition.Reason))
		case m.Healthy:
			healthy++
		case m.Excluded():
			down = append(down, fmt.Sprintf("%s (%s)", m.Name, m.Reason))
		case m.Managed || m.starting:
			planned = append(planned, fmt.Sprintf("%s (%s)", m.Name, m.Reason))
		default:
			waiting = append(waiting, fmt.Sprintf("%s (%s)", m.Name, m.Reason))
		}
	}
	text := fmt.Sprintf("%d of %d machines are healthy", healthy, total)
	if total > 0 && len(planned) == total {
		text = "no machine has failed"
	}
	for n, names := range [][]string{down, planned, waiting} {
		if len(names) > 0 {
			text += [...]string{"; not healthy: ", "; being changed: ", "; not installed: "}[n] + plural.List(names, 10)
		}
	}
	return text
}

// member reports whether the cluster is meant to have the machine.
func (m MachineStatus) member() bool { return isMember(m.Removed, m.Reason) }

func isMember(removed bool, why string) bool {
	return !removed && why != "NotApproved" && why != "Unmanaged" && why != "ControlPlaneOverCap"
}

// down returns why the machine is down although Ichor did not take it down, or nil. A status that
// is observed without the state lacks that condition, so it is then derived from the machine's reason.
func (m MachineStatus) down() *readout.Shown {
	if recorded := m.condition(core.ConditionDown); recorded != nil {
		return recorded
	}
	info := reason.Status.Of(m.Reason)
	if m.Healthy || m.excused || !m.member() || !info.Is(reason.Down) && (!m.Managed || info.Is(reason.Degrades)) {
		return nil
	}
	derived := &readout.Shown{Reason: "NotReady"}
	derived.SetMessage(m.Diagnose())
	if info.Is(reason.Down) {
		derived.Reason, derived.Since = m.Reason, m.since()
	}
	return derived
}

func (m MachineStatus) condition(kind string) *readout.Shown {
	conditions := m.otherConditions()
	if n := slices.IndexFunc(conditions, func(c readout.Shown) bool { return c.Type == kind && c.Status }); n >= 0 {
		return &conditions[n]
	}
	return nil
}

func (c *ClusterStatus) stale() bool { return c.Freshness != nil && c.Freshness.Stale }
