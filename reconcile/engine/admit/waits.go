package admit

import (
	"slices"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/trial"
	"ichor.maesh.dev/schema"
)

// endedBy returns who can end the objection of a rule.
func endedBy(d *steps.Decision, r Request, v Verdict) core.Awaited {
	switch v.Reason {
	case ManualReboots, Calendar, Frozen, SharedFiles, Postponed, Unlisted, RunEnding, FailedElsewhere, VersionReverted, Replacing, RebootHold:
		return core.Person
	case StagedTooEarly, TwoVoters, ManagerUnproved, UnsafeConfig, ForeignConfig, AlarmFirst, ImageRefused, NoAddressAtBoot, BootEntryInDoubt, EtcdPortClosed:
		return core.Person
	case LastManager, SignedRebootFirst, OutOfTurn, UpgradeFirst, ReturnFirst:
		return core.OwnWork
	case Queued, OperationFirst, RollingBack, CanaryFirst, RolloutInFlight, UpgradeInFlight, ConfigFirst, Obstacle:
		return core.OwnWork
	case GitUnread, WorkloadsNotCompared, NotProbed, PodsStarting:
		return core.Time
	case WouldStrand: // An update of the workload may be on its way. Otherwise the commit fails.
		return core.Time
	case NotRunning:
		return core.Recovery
	case EtcdUnhealthy, ControlPlaneNeeded, JoinerFailed, WorkersDown, UnfitToRestart:
		return endOfUnfitness(d, r)
	case UnfitToReboot, UnfitToInstall:
		if roomMayReturn(d, r.Machine) {
			return core.Recovery
		}
		return endOfUnfitness(d, r)
	case OneAtATime:
		return core.OwnWork
	case WorkloadsWorse:
		if trial.AwaitsTimeout(d.Next.Trial) {
			return core.Time
		}
		return core.Person
	case WorkloadsUnread:
		if v.Outcome == Stop {
			return core.Person
		}
		return core.Time
	}
	return 0
}

// endOfUnfitness judges the objection of a health rule. If nothing is unhealthy, its cause is the
// shape of the cluster: a cordon, a lone worker, or the number of etcd members.
func endOfUnfitness(d *steps.Decision, r Request) core.Awaited {
	if !allHealthy(d) {
		return core.Recovery
	}
	if r.Obstacle != diag.None {
		return core.OwnWork
	}
	return core.Person
}

func allHealthy(d *steps.Decision) bool {
	if !d.Etcd.Known || slices.ContainsFunc(d.Wanted, func(name string) bool { return !d.Etcd.Joined[name] }) {
		return false
	}
	return !slices.ContainsFunc(d.In.Cluster.Machines, func(m *schema.TalosMachine) bool {
		return isMember(d, m) && (d.Next.Machines[m.Metadata.Name].Unhealthy != nil || core.Unavailable(d.In, m, false))
	})
}

func isMember(d *steps.Decision, m *schema.TalosMachine) bool {
	return m.Spec.Approved && !d.Next.Machines[m.Metadata.Name].Removed
}

// roomMayReturn reports whether a worker's pods have nowhere to go, although Git declares a Node
// for them that nobody has cordoned. A controller may have tainted that Node for a while.
func roomMayReturn(d *steps.Decision, name string) bool {
	cluster := d.In.Cluster
	from := cluster.Machine(name)
	if from == nil || core.IsControlPlane(from) {
		return false
	}
	if d.In.Kubernetes != nil && d.CheckCapacity(name, schema.ActionReboot, false) == diag.None {
		return false
	}
	return slices.ContainsFunc(cluster.Machines, func(m *schema.TalosMachine) bool {
		if m == from || !isMember(d, m) || steps.NodeOf(d.In, m).Unschedulable {
			return false
		}
		return steps.DeclaredNode(cluster, m).TakesPodsOf(steps.DeclaredNode(cluster, from))
	})
}

// NoteWait records the verdict for a step that its work holds back before it would ask.
func NoteWait(d *steps.Decision, r Request) { noteWait(d, r, Decide(d, r)) }

func noteWait(d *steps.Decision, r Request, v Verdict) {
	if !v.Admitted() {
		d.Plan.Waits.Add(waitOf(r, v))
	}
	if v.Reason.StopsEveryChange() || slices.Contains([]Reason{ManualReboots, Calendar, Postponed}, v.Reason) {
		d.Plan.Waits.Declared = true
	}
}

// waitOf returns the wait of a refused step. One that needs a person always has an exit.
func waitOf(r Request, v Verdict) core.Wait {
	message := v.Message
	if v.EndedBy == core.Person && len(message.Remedies()) == 0 {
		message = message.With(exitOf[v.Reason].Bind(remedy.Machine, r.Machine))
	}
	return core.Wait{Kind: core.ForAdmission, Machine: r.Machine, Message: message, EndedBy: v.EndedBy}
}

var (
	changeCalendar = remedy.Edit("change spec.rollout.windows or spec.rollout.freezes").When("to continue earlier")
	makeRoom       = remedy.Do("uncordon or add a machine that can take its place")
)

// exitOf has the exit of each rule that can wait for a person, for a refusal that names none itself.
var exitOf = map[Reason]remedy.Remedy{
	ManualReboots:      remedy.Edit("set spec.rollout.reboots to automatic"),
	Calendar:           changeCalendar,
	Frozen:             core.ShortenFreeze,
	SharedFiles:        core.RemoveAfter,
	Postponed:          changeCalendar,
	StagedTooEarly:     changeCalendar,
	TwoVoters:          core.SeeStatus,
	RebootHold:         core.SeeStatus,
	Unlisted:           remedy.Apply,
	RunEnding:          remedy.Apply,
	FailedElsewhere:    remedy.Revert,
	ManagerUnproved:    remedy.Revert,
	UnsafeConfig:       remedy.Revert,
	ImageRefused:       remedy.Revert,
	WorkloadsWorse:     remedy.Revert,
	VersionReverted:    remedy.Edit("raise the version in Git"),
	Replacing:          core.RaiseCount,
	ForeignConfig:      remedy.Do("apply its running config again"),
	AlarmFirst:         core.SeeStatus,
	NoAddressAtBoot:    remedy.Edit("correct the subnets"),
	BootEntryInDoubt:   remedy.Do("check the default boot entry"),
	EtcdPortClosed:     core.OpenPort,
	WorkloadsUnread:    remedy.Do("allow Ichor to reach the Kubernetes API"),
	WorkersDown:        remedy.Edit("raise spec.rollout.maxUnavailableWorkers"),
	EtcdUnhealthy:      core.SeeStatus,
	ControlPlaneNeeded: core.SeeStatus,
	JoinerFailed:       core.SeeStatus,
	UnfitToRestart:     core.SeeStatus,
	UnfitToReboot:      makeRoom,
	UnfitToInstall:     makeRoom,
}
