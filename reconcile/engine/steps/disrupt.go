package steps

import (
	"cmp"
	"slices"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/kube/drain"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/health"
)

// Stage is a position in the sequence that takes a machine down and brings it back.
type Stage int

// The stages, in order.
const (
	StageCheck Stage = iota
	StageGates       // The caller waits without the cluster lock.
	StageDrain
	StageCall // The caller sends its call, and continues from StageReturn.
	StageReturn
	StageUncordon
	StageDone
)

// DrainFunc decides how a machine is drained. Drain is the usual one.
type DrainFunc func(in *core.Input, machine, owner string, record **clusterstate.Evacuation) Progress

// WithoutDrain returns a DrainFunc that only records why the machine keeps its pods.
func WithoutDrain(why string) DrainFunc {
	return func(in *core.Input, machine, owner string, record **clusterstate.Evacuation) Progress {
		return SkipDrain(in, machine, owner, record, why)
	}
}

// DrainIfPossible returns a DrainFunc for a failing machine, whose failure may prevent the drain.
func DrainIfPossible(m *schema.TalosMachine, seen core.Seen) DrainFunc {
	return func(in *core.Input, machine, owner string, record **clusterstate.Evacuation) Progress {
		if why := cannotDrain(in, m, seen); why != "" {
			if *record == nil {
				*record = &clusterstate.Evacuation{Owner: owner, Since: in.Timestamp()}
			}
			(*record).Undrained = diag.New(why)
		}
		return Drain(in, machine, owner, record)
	}
}

// cannotDrain returns why the failure that a reboot is to repair also prevents the drain, or "".
func cannotDrain(in *core.Input, m *schema.TalosMachine, seen core.Seen) string {
	problems := health.Check(seen.Observation)
	_, listed := talos.ServiceNamed(seen.Services, health.Kubelet)
	switch {
	case problems.Has(health.Kubelet) || !listed && problems.Has(health.Boot):
		return "it was not drained, because its kubelet was not healthy"
	case seen.NodeReady == fact.No && core.NeedsRepair(in, in.State, m.Metadata.Name):
		return "it was not drained, because its Node was not Ready"
	case core.IsControlPlane(m) && len(problems) > 0 && in.Kubernetes != nil && in.Kubernetes.Problem != "":
		return "it was not drained, because the Kubernetes API is down"
	}
	return ""
}

// ReleaseCordon leaves a cordon that is still in place to be removed later.
func ReleaseCordon(s *clusterstate.State, machine string, e *clusterstate.Evacuation) {
	if drain.CordonPending(e) {
		s.Cordons = append(s.Cordons, clusterstate.LeftCordon{Machine: machine, Evacuation: *e})
	}
}

// ReclaimCordon cancels the removal of a released cordon that a new drain relies on.
func ReclaimCordon(s *clusterstate.State, e *clusterstate.Evacuation) {
	if e != nil && e.Cordoned {
		s.Cordons = slices.DeleteFunc(s.Cordons, func(left clusterstate.LeftCordon) bool { return left.NodeUID == e.NodeUID })
	}
}

// Disruption describes one machine's way through the stages. The caller stores its position and
// decides how long to wait.
type Disruption struct {
	Machine string
	// Owner identifies the cordon, and Record points to the drain's place in the next state.
	Owner  string
	Record **clusterstate.Evacuation
	// Check is repeated until the call is sent. A refusal becomes Step.Stuck.
	Check func() (refuse, wait diag.Message)
	// Gates are checked until the drain starts. The zero value is a reboot without an operation.
	Gates GateRequest
	// Drain is nil for a machine that no longer runs.
	Drain DrainFunc
	// Boot is the boot ID that the call ends.
	Boot string
	// Admit is set if the call gives the machine a change that it can still do without. A refusal
	// gives the drain up, and a wait delays only the call.
	Admit func() (refuse, wait diag.Message)
	// IgnoreNode lets the machine return without a Ready Node.
	IgnoreNode bool
	// Queued is why the caller must not plan a call now. The stages that need one wait.
	Queued diag.Message
}

// Step is the first stage that is not complete, and what it needs.
type Step struct {
	Stage Stage
	Progress
}

// Disrupt runs the sequence from the given stage: check, gates, drain, call, wait, uncordon.
func Disrupt(d *Decision, x Disruption, from Stage) Step {
	for stage := from; ; stage++ {
		var p Progress
		switch stage {
		case StageCheck:
			p.Stuck, p.Wait = x.Check()
		case StageGates:
			if x.Drain != nil && *x.Record == nil {
				p = AwaitGates(d, x.Machine, x.Owner, x.Gates)
			} else if x.Admit != nil {
				p.Wait, _ = x.Admit()
			}
			if x.Gates.Operation != "" && *x.Record != nil && p.Wait != diag.None { // An operation cannot return to a queue.
				return Step{Stage: StageDrain, Progress: Progress{Stuck: p.Wait}}
			}
		case StageDrain:
			p.Wait = x.Queued
			if p.Done() && x.Drain != nil {
				p = x.drain(d)
			}
			if p.Done() && x.Admit != nil {
				p.Wait = cmp.Or(x.Admit())
			}
		case StageReturn:
			p = x.awaitReturn(d)
		case StageUncordon:
			p.Wait = x.Queued
			if p.Done() || !drain.CordonPending(*x.Record) {
				p = Uncordon(d.In, x.Machine, *x.Record)
			}
			if p.Act != nil && d.Etcd.ReadOnly() { // The call would fail in every pass, and take the turn of etcd's repair.
				p = Progress{Wait: diag.New("waiting to uncordon " + x.Machine + " until Kubernetes accepts writes")}
			}
		case StageCall, StageDone:
			return Step{Stage: stage}
		}
		if p.NeedKubernetes {
			d.In.RequestKubernetes()
		}
		if !p.Done() {
			return Step{Stage: stage, Progress: p}
		}
	}
}

// drain continues the drain. One that would begin without a permit is stuck on the last failure
// instead. A drain that is skipped needs none, and an operation is its own.
func (x Disruption) drain(d *Decision) Progress {
	var before *clusterstate.Evacuation
	if *x.Record != nil {
		before = new(**x.Record)
	}
	p := x.Drain(d.In, x.Machine, x.Owner, x.Record)
	memory := d.Next.Machines[x.Machine]
	if memory == nil {
		return p
	}
	begins := p.Act != nil && !reachedNode(before)
	if begins && x.Gates.Operation == "" && !seekDrainPermit(d, x.Machine) {
		*x.Record = before
		return Progress{Stuck: memory.FailedDrain.Cause}
	}
	if e := *x.Record; e != nil && e.Drained {
		memory.FailedDrain = nil
	}
	// An operation cannot return to a queue, so it pauses to let a cluster shutdown pass.
	if shutdown := core.QueuedShutdown(d.Next); shutdown != nil && x.Gates.Operation != "" && !p.Done() {
		return Progress{Stuck: diag.Newf("the drain of %s gave way to the cluster shutdown %s", x.Machine, shutdown.Name).With(remedy.Resume)}
	}
	return p
}

func (x Disruption) awaitReturn(d *Decision) Progress {
	missing := awaitMachine(d, x.Machine, x.Boot)
	switch e := *x.Record; {
	case missing != "", x.IgnoreNode, e != nil && e.Undrained != diag.None, core.AwaitsEtcd(d.Next), d.Etcd.ReadOnly(): // During an alarm, no Node is updated.
		return Progress{Wait: diag.New(missing)}
	case d.In.Kubernetes == nil:
		return Progress{NeedKubernetes: true}
	}
	return Progress{Wait: diag.New(awaitNode(d.In, x.Machine))}
}
