package forecast

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/decide"
	"ichor.maesh.dev/reconcile/engine/converge"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/upgrade"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/validate"
)

// Forecast is the predicted result if every call succeeds and nothing else changes.
type Forecast struct {
	Steps []Step
	// First is the decision before any action, and End the final one.
	First, End core.Plan
	// Seen holds the final observations.
	Seen map[string]core.Seen
	// Unfinished is set if the forecast reached its pass limit.
	Unfinished bool
	// SyncsManifests is set if a pending sync, or that of an upgrade, takes place.
	SyncsManifests bool
	// Waves lists the workers that are interrupted together, if spec.rollout.parallelWorkers is set.
	Waves [][]string
	// Started has the digests of the operations that run.
	Started []string
}

// Step is either a call or an Event.
type Step struct {
	// Action is nil for an event.
	Action  *core.Action
	Machine string
	Event   Event
	// Refused is why the gate would not make the call.
	Refused string
	// PointOfNoReturn marks the reboot after which etcd cannot be downgraded.
	PointOfNoReturn bool
}

// Event is what a machine does by itself.
type Event string

// EventJoin is a control plane joining etcd, first as a learner and then as a voter.
const EventJoin Event = "join"

// EventSnapshot is the snapshot before an upgrade. Its step has no machine.
const EventSnapshot Event = "snapshot"

// String formats the step on one line.
func (s Step) String() string {
	if s.Action == nil {
		return string(s.Event) + " " + s.Machine
	}
	return s.Action.String()
}

const (
	// An idle forecast advances time by forecastJump, up to forecastJumps times. That covers every
	// delayed repair and retry.
	forecastJump  = time.Minute
	forecastJumps = 30
)

// Foretell runs Decide and the gate's checks until nothing is left to do. It does no I/O: calls
// take effect immediately on a model. The forecast therefore matches the agent's decisions as long
// as the real calls succeed.
func Foretell(in core.Input) Forecast {
	result, _ := Run(in, true)
	return result
}

// Run implements Foretell. With inParts, it follows rollouts on a subset of machines at a time. The
// cost is the number of machines summed over all decisions.
func Run(in core.Input, inParts bool) (result Forecast, cost int) {
	in.Timing.Quiet = 0 // Nothing crashes in a forecast.
	in.Gates.AssumeOpen = true
	inParts = inParts && in.Cluster.Object.Spec.Rollout.ParallelWorkers == "" // A wave is chosen from all workers.
	if in.NodeName == "" && in.LocalAddresses == nil {
		in.NodeName = in.Hostname(in.State.AgentOn) // The order depends on where the agent runs.
	}
	in.Operations = ownOperations(in.Operations)
	f := &forecaster{in: in, world: newClusterModel(&in)}
	f.in.SetJobResults(func(job core.Action) core.JobResult {
		f.result.SyncsManifests = f.result.SyncsManifests || job.Kind == core.ActSyncManifests
		if job.Kind == core.ActCreateManifests && !slices.ContainsFunc(f.result.Steps, func(s Step) bool { return s.Action != nil && s.Action.Kind == job.Kind }) {
			f.result.Steps = append(f.result.Steps, Step{Action: &job})
		}
		// An install whose result was lost may have to be sent again, so the plan must list it.
		if job.Kind == core.ActSettleInstall && !core.Repeats(f.in.State, job.Machine, core.ActInstall, f.in.Seen[job.Machine].BootID) {
			return core.JobResult{Done: true, Output: core.InstallNeverStarted}
		}
		return core.JobResult{Done: true}
	})
	// Each machine needs several passes. The constant covers joins, repairs and work in progress.
	limit := 200 + 40*len(in.Cluster.Machines)
	if in.Operations != nil {
		limit += 20 * len(in.Operations.Files)
	}
	jumps := 0
	for pass := 0; pass < limit; pass++ {
		plan := f.decide()
		if f.part != nil && !f.enough(plan) {
			f.widen()
			plan = f.decide()
		}
		if pass == 0 {
			f.result.First = plan
			f.in.SetPrevious(nil)
		}
		operated := f.followOperations(&plan)
		changed := !core.SameState(f.in.State, plan.Next)
		f.in.State = plan.Next
		acted, refused := f.act(plan)
		acted = f.storeSnapshots(plan) || acted || operated
		joined := f.world.live(&f.result)
		f.in.Seen = f.world.observe()
		if f.part == nil && (acted || jumps == 0) {
			f.result.End, f.result.Seen = plan, f.in.Seen
		}
		switch {
		case refused || jumps >= forecastJumps:
			return f.result, f.cost
		case acted || joined:
			jumps = 0
			f.in.Now = f.in.Now.Add(f.in.Timing.Busy)
		case changed && jumps == 0:
			f.in.Now = f.in.Now.Add(f.in.Timing.Busy)
		case f.jumpFailsABoot(in.Now):
			return f.result, f.cost
		default:
			jumps++
			f.in.Now = f.in.Now.Add(forecastJump)
		}
		switch {
		case f.part != nil && !rollingOnly(f.in.State):
			f.widen()
		case f.part == nil && acted && inParts:
			f.narrow()
		case f.part != nil && acted:
			f.advance()
		}
	}
	f.result.Unfinished = true
	return f.result, f.cost
}

type forecaster struct {
	in     core.Input
	world  *clusterModel
	result Forecast
	cost   int
	// part is set while decisions use a subset of the machines.
	part *part
	// turns is how many queued workers the subset holds.
	turns int
}

// decide makes one pass's decision. It assumes that unlisted backup destinations are empty.
func (f *forecaster) decide() core.Plan {
	age := f.in.Timing.WriterQuiet // Do not wait for another writer's intent.
	if f.in.WriterAge == nil {
		f.in.WriterAge = &age
	}
	f.in.Kubernetes = nil
	f.cost += len(f.in.Cluster.Machines)
	plan := decide.Decide(f.in)
	if plan.NeedKubernetes {
		f.in.Kubernetes = f.world.kubernetes()
		plan = decide.Decide(f.in)
	}
	if plan.NeedBackups {
		f.in.Backups = &core.Listing{}
		plan = decide.Decide(f.in)
	}
	return plan
}

// act applies a plan's actions. It continues only after first configs, Node updates and calls of a wave.
func (f *forecaster) act(plan core.Plan) (acted, refused bool) {
	if len(plan.Actions) > 0 {
		f.in.State = core.CloneState(f.in.State) // Keep plan.Next unmodified.
	}
	refusal := f.refusals(f.in.State)
	f.noteWave(plan.Actions)
	for _, action := range plan.Actions {
		if why := refusal(action); why != "" {
			f.result.Steps = append(f.result.Steps, Step{Action: &action, Machine: action.Machine, Refused: why})
			return acted, true
		}
		if core.Idempotent(action.Kind) {
			f.world.apply(action)
			f.result.Steps = append(f.result.Steps, Step{Action: &action, Machine: action.Machine})
			if acted = true; action.Kind == core.ActUpdateNode || action.InWave {
				continue
			}
			return true, false
		}
		next := f.in.State
		intent := action.Intent()
		intent.Nonce, intent.Writer, intent.At, intent.Outcome = "forecast", next.Writer, f.in.Timestamp(), clusterstate.OutcomeOK
		converge.RecordIntent(next, action, intent)
		if action.Kind == core.ActFirstConfig {
			next.DropIntent(action.Machine) // The response is sufficient proof.
		}
		f.world.apply(action)
		boots := action.Image != "" && (action.Kind == core.ActReboot || action.Kind == core.ActLegacyUpgrade)
		f.result.Steps = append(f.result.Steps, Step{Action: &action, Machine: action.Machine,
			PointOfNoReturn: boots && upgrade.IsPointOfNoReturn(&f.in, f.in.Cluster.Machine(action.Machine))})
		acted = true
		if action.Kind != core.ActFirstConfig && !action.InWave {
			break
		}
	}
	return acted, false
}

// noteWave records the workers that the calls interrupt. In a forecast, a wave moves in step.
func (f *forecaster) noteWave(calls []core.Action) {
	var wave []string
	for _, a := range calls {
		interrupts := a.Kind == core.ActTry || slices.Contains(core.EndsBoot, a.Kind) || a.Kind == core.ActSetImage && a.Component == render.Kubelet
		if m := f.in.Cluster.Machine(a.Machine); interrupts && m != nil && !core.IsControlPlane(m) {
			wave = append(wave, a.Machine)
		}
	}
	if wave != nil && f.in.Cluster.Object.Spec.Rollout.ParallelWorkers != "" {
		f.result.Waves = append(f.result.Waves, wave)
	}
}

// refusals returns a function that runs the gate's checks on state, assuming unchanged facts.
func (f *forecaster) refusals(state *clusterstate.State) func(core.Action) string {
	in := f.in
	in.State = state
	etcd := sync.OnceValue(func() core.EtcdView { return core.ViewEtcd(&in) })
	return func(action core.Action) string {
		if core.Idempotent(action.Kind) {
			return ""
		}
		carrier, target := in.Cluster.Machine(core.Recipient(action)), in.Cluster.Machine(action.Machine)
		if carrier == nil || target == nil {
			return "the machine is no longer in Git"
		}
		a := gate.Attempt{Action: action, Cluster: in.Cluster.Object, Machines: in.Cluster.Machines, BundleID: in.Cluster.Object.Spec.ID, Declared: carrier.Spec.UUID,
			UUID: action.UUID, Boot: action.Boot, Facts: action.Facts, State: state, Etcd: etcd(), LeaseHeld: true, HasDeadline: true,
			Worker: !core.IsControlPlane(target), Mode: gate.CallSpecs[action.Kind].Mode, Partitions: gate.CallSpecs[action.Kind].Partitions}
		if action.Kind == core.ActBootstrap {
			a.Objection = display.Text(converge.BootstrapObjection(in, state, action.Operation != ""))
		}
		if err := gate.Refuse(a); err != nil {
			return err.Error()
		}
		return ""
	}
}

// ClusterOf extracts one cluster from a fleet, as the agent does.
func ClusterOf(fleet *schema.Fleet, name, commit string) core.Cluster {
	c := ClustersOf(fleet, commit, name)[name]
	c.Commit = commit
	return c
}

// ClustersOf extracts the named clusters from a fleet, or all if none is named.
func ClustersOf(fleet *schema.Fleet, commit string, names ...string) map[string]core.Cluster {
	found := map[string]core.Cluster{}
	for _, object := range fleet.Clusters {
		name := object.Metadata.Name
		if _, twice := found[name]; !twice && (names == nil || slices.Contains(names, name)) {
			found[name] = core.Cluster{Object: object, Commit: commit}
		}
	}
	for _, m := range fleet.Machines {
		if c, is := found[m.Spec.ClusterRef.Name]; is {
			c.Machines = append(c.Machines, m)
			found[m.Spec.ClusterRef.Name] = c
		}
	}
	for _, b := range fleet.Backups {
		if c, is := found[b.Spec.ClusterRef.Name]; is {
			c.Backups = append(c.Backups, b)
			found[b.Spec.ClusterRef.Name] = c
		}
	}
	for _, op := range fleet.Operations {
		if c, is := found[op.Spec.ClusterRef.Name]; is {
			c.Operations = append(c.Operations, op)
			found[op.Spec.ClusterRef.Name] = c
		}
	}
	for _, c := range found {
		core.SortMachines(c.Machines)
	}
	return found
}

// StoppedBy returns what the findings block in the agent.
func StoppedBy(findings []validate.Finding) validate.Stopped {
	return validate.Stops(findings, SkippedKinds(true)...)
}

// LeftAlone returns a finding for each document that the agent ignores.
func LeftAlone(fleet *schema.Fleet) []validate.Finding { return SkippedDocuments(fleet, true) }

// Members returns the machines of the etcd members in member ID order, and the quorum counts.
func Members(in core.Input) (machines []string, voters, healthy, need int) {
	view := core.ViewEtcd(&in)
	for _, m := range view.Members {
		machines = append(machines, cmp.Or(view.Machine[m.ID], m.Name, core.HexID(m.ID)))
	}
	voters, healthy, need = view.Quorum()
	return machines, voters, healthy, need
}
