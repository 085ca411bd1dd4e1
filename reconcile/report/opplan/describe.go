package opplan

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/keyspace"
	"ichor.maesh.dev/internal/text/duration"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
)

// OperationPlan describes to a user what an operation would do.
type OperationPlan struct {
	// Steps are in execution order. Warnings describe temporary or permanent losses. Any blocker
	// prevents signing.
	Steps    []string `json:"steps"`
	Warnings []string `json:"warnings"`
	Blockers []string `json:"blockers"`
	// Remedies are those of the blockers.
	Remedies []remedy.Remedy `json:"remedies,omitempty"`
	// Routine are those of Warnings that hold for every drain.
	Routine []string `json:"-"`
	// Drains is the machine that the operation drains, or "".
	Drains string `json:"-"`
	// Confirm is the name that the user must type, or "" if a yes is enough.
	Confirm string `json:"confirm,omitempty"`
	// Namespace is the signature namespace.
	Namespace string `json:"namespace"`
	// For a restore: what is restored, what is lost, and the manual recovery command.
	Restores []string `json:"restores,omitempty"`
	Lost     []string `json:"lost,omitempty"`
	WayOut   string   `json:"wayOut,omitempty"`
	// A short plan prints Outline in place of Steps, if it is set, and omits the lines that are in Details.
	Outline []string `json:"-"`
	Details []string `json:"-"`

	// Destroys names the storage that cannot be rebuilt afterwards. It is shown first.
	Destroys []string `json:"destroys,omitempty"`
	// Wipes are the machines that a restore is expected to wipe, if that is known.
	Wipes []string `json:"-"`
	// AsksLocalDataLoss is set if a blocker asks to accept the loss of local data.
	AsksLocalDataLoss bool `json:"-"`

	// refusals are the first of Blockers, as data. Callers may append further blockers.
	refusals []diag.Message
}

// Render writes the blockers and their remedies for a reader.
func (p *OperationPlan) Render(renderer remedy.Renderer) {
	for n, refusal := range p.refusals {
		p.Blockers[n] = display.TextFor(refusal, renderer)
	}
	p.Remedies = renderer.Complete(diag.Join(p.refusals...).Remedies())
}

// DescribeOperation returns an operation's steps and the problems known in advance. state is nil if
// it was not read. objections are the repository validation findings for the operation.
func DescribeOperation(cluster core.Cluster, state *clusterstate.State, op *schema.TalosOperation, objections ...string) OperationPlan {
	return describe(cluster, state, op, nil, objections...)
}

func describe(cluster core.Cluster, state *clusterstate.State, op *schema.TalosOperation, known *RestoreKnown, objections ...string) OperationPlan {
	d := &description{cluster: cluster, state: state, spec: op.Spec, known: known, plan: OperationPlan{Steps: []string{}, Warnings: []string{}, Blockers: []string{}}}
	d.named = d.operationNamed()
	_, d.plan.Confirm = op.Spec.Confirmation()
	d.plan.Namespace = operation.Namespaces(op.Spec, d.named != nil && d.named.Override)[0]
	for _, objection := range objections {
		d.refuse(diag.New(objection))
	}
	if cluster.Object != nil && cluster.Object.Spec.Observes() && !ops.ChangesNothing(op.Spec.Kind) {
		d.refuse(diag.New(ops.ObserveMode).With(remedy.Edit("remove spec.mode from its TalosCluster to take control")))
	}
	if state != nil && readout.Of(state.Ready).Reason == "InContainer" && op.Spec.Cancel == nil {
		d.refuse(readout.Of(state.Ready).Message)
	}
	d.confirmed()
	d.others()
	switch write := describers[subjectOf(op.Spec.Type())]; {
	case write != nil:
		write(d)
		d.bootEntries()
		d.closedPorts()
	case op.Spec.Resume != nil:
		d.resume(*op.Spec.Resume)
	case op.Spec.Pause != nil:
		d.pause(*op.Spec.Pause)
	case op.Spec.Cancel != nil:
		d.cancel(*op.Spec.Cancel)
	}
	if d.state == nil {
		d.warn("the state was not read, so running and paused operations are unknown")
	}
	d.plan.Render(remedy.Renderer{Cluster: cluster.Name()})
	return d.plan
}

// description builds an OperationPlan.
type description struct {
	cluster core.Cluster
	state   *clusterstate.State
	spec    schema.OperationSpec
	// named is the operation that a resume or cancel names.
	named *clusterstate.OperationState
	// known is optional information for a restore.
	known *RestoreKnown
	plan  OperationPlan
}

func (d *description) step(format string, args ...any) {
	d.plan.Steps = append(d.plan.Steps, fmt.Sprintf(format, args...))
}

// outline adds a line to the short form of the steps.
func (d *description) outline(format string, args ...any) {
	d.plan.Outline = append(d.plan.Outline, fmt.Sprintf(format, args...))
}

// detail adds a line to a section, and marks it as one that a short plan omits.
func (d *description) detail(section *[]string, format string, args ...any) {
	line := fmt.Sprintf(format, args...)
	*section = append(*section, line)
	d.plan.Details = append(d.plan.Details, line)
}

func (d *description) warn(format string, args ...any) {
	d.plan.Warnings = append(d.plan.Warnings, display.TextFor(ops.WithoutControls(diag.Newf(format, args...)), remedy.Renderer{Cluster: d.cluster.Name()}))
}

func (d *description) warnRoutinely(format string, args ...any) {
	d.warn(format, args...)
	d.plan.Routine = append(d.plan.Routine, fmt.Sprintf(format, args...))
}

func (d *description) block(format string, args ...any) { d.refuse(diag.Newf(format, args...)) }

func (d *description) refuse(why diag.Message) {
	why = ops.WithoutControls(why)
	d.plan.refusals = append(d.plan.refusals, why)
	d.plan.Blockers = append(d.plan.Blockers, display.Text(why))
}

// confirmed blocks the plan if the confirmation is wrong.
func (d *description) confirmed() {
	if given, want := d.spec.Confirmation(); given != want {
		d.block("the confirmation is %q, but must be %s", given, want)
	}
}

// others reports the activities that do not admit the operation. It is not queued behind another
// operation either, because that may change what this plan describes. Only a cluster shutdown is,
// because a power cut will not wait.
func (d *description) others() {
	if d.state == nil || ops.IsControl(d.spec.Kind) {
		return
	}
	work := activity.Work(ops.KindName(d.spec))
	if d.supersedes() {
		return
	}
	for _, effect := range []activity.Effect{activity.Holds, activity.Stops, activity.Queues} {
		switch c := activity.Check(d.state, effect, work, nil); {
		case c.Why == diag.None:
			continue
		case effect == activity.Queues && d.spec.Kind == schema.OperationShutdown:
			d.warn("it is queued, %s; a drain gives way to it", c.Why)
		case c.Operation != nil:
			d.blockedBy(c.Operation)
		case effect == activity.Queues:
			d.warn("it is queued, %s", c.Why)
		default:
			d.block("%s", c.Why)
		}
		break
	}
	if len(d.plan.Blockers) == 0 && d.state.ShutdownStage() == clusterstate.ShutdownOff {
		d.whileOff(core.ShuttingDown(d.state))
	}
	for _, other := range d.state.Operations {
		if other.Phase == clusterstate.OperationPending && work.NeedsLock() && activity.Disruptive(other) {
			d.warn("operation %s is queued and runs first", other.Name)
		}
	}
}

func (d *description) blockedBy(other *clusterstate.OperationState) {
	switch other.Phase {
	case clusterstate.OperationPaused:
		d.refuse(diag.Newf("operation %s is paused (%s)", other.Name, cmp.Or(display.Cause(other.Failure), "no reason given")).
			With(core.Resume(other).As("resume it"), core.Cancel(other).As("cancel it")))
	case clusterstate.OperationShutDown:
		if other.Step == clusterstate.ShutdownReturning {
			d.refuse(diag.Newf("operation %s waits up to %s for every machine to be Ready again", other.Name, duration.Format(core.DefaultTiming().Return)).
				With(core.Cancel(other).As("first cancel it").When("to repair one")))
		} else {
			d.refuse(diag.Newf("the cluster is shut down by %s", other.Name).
				With(remedy.Do("power it on"), core.Cancel(other).As("cancel that operation")))
		}
	default:
		d.refuse(diag.Newf("operation %s is running (%s)", other.Name, cmp.Or(clusterstate.StepName(other.Step), "starting")).
			With(remedy.Do("wait until it has finished or paused"), remedy.Apply.When("if there is no agent")))
	}
}

// target adds the state's blockers for a machine. It returns the machine in Git, or nil.
func (d *description) target(ref schema.MachineRef) *schema.TalosMachine {
	if d.state != nil {
		memory := d.state.Machines[ref.Name]
		removing := slices.ContainsFunc(d.state.Operations, func(o *clusterstate.OperationState) bool {
			if o.Phase == clusterstate.OperationPending && (d.spec.Type().ControlPlane || d.failing(ref.Name) && d.spec.Type().Action == schema.ActionReboot) {
				return false // It may be waiting for this repair.
			}
			if o.Action != schema.ActionRemove || o.Target != ref.Name || o.Phase.Over() || o.Unchanged {
				return false
			}
			// A removal that needs the machine does not stand in the way of one that declares it gone.
			other, refusal := ops.SpecOf(o)
			return refusal != nil || other.Node.Gone || d.spec.Node == nil || !d.spec.Node.Gone || o.Phase == clusterstate.OperationRunning
		})
		switch {
		case memory != nil && memory.Removed:
			d.refuse(diag.Newf("%s was removed from the cluster", ref.Name).
				With(remedy.Do("boot it in maintenance mode").Then(steps.Approve(ref.Name)).When("to add it again")))
		case removing:
			d.block("%s is being removed", ref.Name)
		case d.spec.Node != nil && d.spec.Node.Action != schema.ActionRemove && (memory == nil || !memory.Managed):
			d.refuse(diag.Newf("%s is not managed by this Ichor instance", ref.Name).
				With(core.AdoptFirst(memory, ref.Name)...))
		}
	}
	return d.cluster.Machine(ref.Name)
}

// controlPlanes returns the recorded etcd members, or else the approved control planes.
func (d *description) controlPlanes() []string {
	var members []string
	if d.state != nil {
		for name, m := range d.state.Machines {
			if m.MemberID != "" && !m.Removed {
				members = append(members, name)
			}
		}
	}
	if len(members) > 0 {
		slices.Sort(members)
		return members
	}
	return d.approvedControlPlanes()
}

func (d *description) approvedControlPlanes() (members []string) {
	for _, m := range d.cluster.Machines {
		if core.IsControlPlane(m) && m.Spec.Approved && !d.removed(m.Metadata.Name) {
			members = append(members, m.Metadata.Name)
		}
	}
	return members
}

func (d *description) removed(name string) bool {
	return d.state != nil && d.state.Machines[name] != nil && d.state.Machines[name].Removed
}

// evacuates describes the drain before a reboot or shutdown.
func (d *description) evacuates(name string) {
	d.gates(name)
	switch {
	case d.spec.Node.SkipDrain:
		d.step("%s is not drained (skipDrain)", name)
	case d.undrainedUnderAlarm(name):
		d.step("%s is not drained, because Kubernetes accepts no writes while etcd has an alarm", name)
	case !steps.PodsCanMoveAsDeclared(d.cluster, d.state, name):
		d.step("%s is not drained, because no other machine in Git can take its pods", name)
	default:
		d.drains(name)
		if d.failing(name) {
			d.warn("the drain is skipped if the kubelet on %s is not running or its Node is not Ready", name)
		} else {
			d.warnRoutinely("the drain is skipped if no other node can take the pods by then")
		}
		return
	}
	d.warn("the pods on %s stop with it, regardless of PodDisruptionBudgets", name)
}

// endpoint warns if an action takes away the control plane that the cluster's endpoint points at.
func (d *description) endpoint(node schema.NodeOperation) {
	name, endpoint := node.MachineRef.Name, d.cluster.Endpoint()
	var own []string
	if m := d.cluster.Machine(name); m != nil {
		own = append(own, m.Spec.Host(), m.Spec.Hostname)
	}
	if d.state != nil && d.state.Machines[name] != nil {
		own = append(own, core.Host(d.state.Machines[name].Address), d.state.Machines[name].Hostname)
	}
	parsed, err := url.Parse(endpoint)
	if err != nil || !slices.ContainsFunc(own, func(h string) bool { return h != "" && strings.EqualFold(h, parsed.Hostname()) }) {
		return
	}
	setting, place := "spec.endpoint ("+endpoint+")", "spec.endpoint in "+steps.FileOr(d.cluster.Object)
	if endpoint != d.cluster.Object.Spec.Endpoint {
		setting, place = "endpoint "+core.EndpointName(d.cluster), "the endpoint in that patch"
	}
	lost := fmt.Sprintf("the cluster's %s is the address of %s: clients that use it lose the Kubernetes API", setting, name)
	switch node.Action {
	case schema.ActionRemove:
		d.warn("%s permanently; first point %s at a virtual IP, a load balancer or a remaining control plane", lost, place)
	case schema.ActionReboot, schema.ActionShutdown:
		d.warn("%s until %s is back", lost, name)
	}
}

// drains describes a drain.
func (d *description) drains(name string) {
	d.plan.Drains = name
	d.step("%s is cordoned and drained within %s, respecting PodDisruptionBudgets; the drain waits for volumes to detach", name,
		duration.Format(d.cluster.Object.Spec.Rollout.Drain.Limit()))
	if d.cluster.Object.Spec.Rollout.Drain.Force {
		d.warn("pods on %s that have no controller are permanently deleted (spec.rollout.drain.force)", name)
	} else {
		d.warnRoutinely("a pod on %s that has no controller blocks the drain and pauses the operation (spec.rollout.drain.force is not set)", name)
	}
	d.warnRoutinely("data in emptyDir volumes on %s is lost; data on its disks is not moved", name)
	d.evictsAgent(name)
}

// evictsAgent warns if a drain evicts the agent's pod, which may have nowhere else to run.
func (d *description) evictsAgent(name string) {
	if d.state != nil && d.state.AgentOn == name {
		d.warn("the agent runs on %s and is evicted too, unless it is a DaemonSet pod; "+
			"if no other node can run it (kubectl get pods -A -o wide), the operation stalls until you run 'kubectl uncordon'", name)
	}
}

// away describes a control plane's downtime, and blocks the plan if etcd would lose quorum.
func (d *description) away(name, what, until string) {
	members := d.controlPlanes()
	if !slices.Contains(members, name) {
		return
	}
	quorum := len(members)/2 + 1
	switch {
	case len(members) == 1:
		d.warn("%s is the only control plane: the Kubernetes API of %s is unavailable %s; pods on other nodes keep running", name, d.cluster.Name(), until)
	case len(members)-1 < quorum && d.failing(name): // Its member may be why there is no quorum.
		d.warn("%s is one of %d control planes, so the operation pauses unless its etcd member is already down", name, len(members))
	case len(members)-1 < quorum:
		d.refuse(diag.Newf("%s is one of %d control planes: without it etcd would have %d of %d members, and quorum is %d",
			name, len(members), len(members)-1, len(members), quorum).With(remedy.Edit("add a third control plane first")))
	default:
		up := slices.DeleteFunc(slices.Clone(members), func(other string) bool { return other == name || d.unreachable(other) })
		d.warn("while %s is %s, etcd has %d of %d members, and quorum is %d", name, what, len(up), len(members), quorum)
	}
	if count := d.cluster.Object.Spec.ControlPlane.Count; len(members) > count && len(members) > 1 {
		d.warn("it waits until a control plane is removed, because etcd has %d members and count is %d", len(members), count)
	}
}

// RestoreKnown is the information for a restore plan that does not come from the state.
type RestoreKnown struct {
	Now time.Time
	// Snapshot is the entry in the authenticated index; if nil, Unlisted explains why. Newer counts
	// newer entries. Proved is the newest that passed a drill.
	Snapshot *backup.Snapshot
	Unlisted string
	Newer    int
	Proved   *backup.Snapshot
	// File is the local file that the snapshot is uploaded from, or "".
	File string
	// PreRestore names the newest snapshot if that is a pre-restore one and was not chosen.
	PreRestore string
	// Opened summarizes the snapshot's content; if nil, NotOpened explains why.
	Opened    *keyspace.Counts
	NotOpened string
	// StorageVersion is etcd's, if the snapshot was opened.
	StorageVersion string
	// Seen holds the control planes; if nil, NotAsked explains why. Mark is as in core.Input.
	Seen     map[string]core.Seen
	NotAsked string
	Mark     string
	// Previous is the destination's last restore marker, or nil if absent or not read.
	Previous *recovery.Marker
	// Inside holds warnings about storage hosted in the cluster being restored.
	Inside []string
	// RecoverFlags are the extra flags that 'ichor restore --recover-cluster' needs.
	RecoverFlags string
	// Authorities are the CAs of the secrets bundle in Git, if it was opened.
	Authorities clusterstate.Authorities
}
