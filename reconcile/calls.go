package reconcile

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/engine/converge"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/effect"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/schema/initialmanifest"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/render"
)

// callSender makes the calls of stored plans, and follows those that outlast a pass.
type callSender struct {
	*scope
	secrets  *secretsBundle
	writer   *stateWriter
	revision *selectedRevision
	kube     *kubeClient
	machines *machineObserver

	keys  *keyring
	lease gate.Lease
	// configFor renders the config that an action sends.
	configFor func(*schema.TalosMachine, core.Action, core.Seen) (*render.Rendered, error)
	// open counts the agent's calls that are under way.
	open *atomic.Int64

	// deferred are machines whose first config, uncordon or Node update has just failed.
	deferred map[string]deferral
	pacer    pacer
	jobs     jobs
	// detached are the installs that run in the background.
	detached sync.WaitGroup

	mu sync.Mutex
	// unsent are the nonces of the last intents whose calls this process did not make, and sending
	// those of the detached calls.
	unsent  []string
	sending map[string]bool
}

// act does what the plan asks for, one call at a time; after a call that isn't a first config everything is looked at anew.
func (cs *callSender) act(ctx context.Context, desired core.Cluster, plan core.Plan, in core.Input) (acted bool, err error) {
	if len(plan.Actions) > 0 && plan.Actions[0].InWave {
		return cs.actOnWave(ctx, desired, plan.Actions, in)
	}
	for _, action := range plan.Actions {
		base := cs.secrets.knownState()
		if base == nil {
			return false, trouble("StateUnavailable", "the state of %s was not read", cs.name)
		}
		if base.LoneIntent() != nil {
			// Only a first config that the machine took lets the next one follow in the same pass.
			if base, err = cs.settled(ctx, base); err != nil || base == nil {
				return true, err
			}
		}
		c, err := cs.call(desired, action, in, base)
		if err != nil {
			return false, err
		}
		if err := cs.gate().Do(ctx, c); err != nil {
			if errors.Is(err, statefile.ErrOtherWriter) || errors.Is(err, statefile.ErrNotWriter) {
				return false, cs.writer.fenced(err)
			}
			if action.Kind == core.ActFirstConfig && errors.Is(err, gate.ErrUntouched) || action.Kind == core.ActUpdateNode && !errors.Is(err, gate.ErrRefused) {
				cs.deferMachine(action.Machine, err)
				cs.log.Warn("cannot configure machine", "machine", action.Machine, "why", err)
				continue
			}
			if action.Kind == core.ActUncordon {
				cs.deferMachine(action.Machine, err)
			}
			return acted, cmp.Or(cs.blameTry(ctx, action, err), trouble("NotDone", "%w", err))
		}
		if action.Kind == core.ActUncordon {
			delete(cs.deferred, action.Machine)
		}
		if action.Kind == core.ActUpdateNode {
			continue
		}
		if core.Idempotent(action.Kind) {
			return cs.pacer.skipPause(action, cs.kube.drain(action.Drain)), nil
		}
		acted = true
		if core.StopsCluster(base, action.Kind, action.Operation) {
			if accepted, err := cs.settleShutdown(ctx); err != nil || !accepted {
				return true, err
			}
			continue
		}
		if action.Kind != core.ActFirstConfig {
			return true, nil
		}
	}
	return acted, nil
}

// deferral postpones a machine after a failed call, so that the others continue.
type deferral struct {
	why   string
	until time.Time
}

func (cs *callSender) stillDeferred() map[string]string {
	left := map[string]string{}
	for name, d := range cs.deferred {
		if cs.clock.Now().Before(d.until) {
			left[name] = d.why
		} else {
			delete(cs.deferred, name)
		}
	}
	return left
}

// deferMachine lets other machines go first for a while, after a call for this one has failed.
func (cs *callSender) deferMachine(name string, failure error) {
	cs.deferred[name] = deferral{cs.scrubber.Text(failure.Error()), cs.clock.Now().Add(12 * cs.timing.Retry)}
}

// blameTry stores that a confirmation could not connect. No observation would show it, because
// observations keep their connection.
func (cs *callSender) blameTry(ctx context.Context, action core.Action, failure error) error {
	if action.Kind != core.ActConfirm || !errors.As(failure, new(gate.DialError)) {
		return nil
	}
	base := cs.secrets.knownState()
	if base == nil {
		return nil
	}
	next := core.CloneState(base)
	converge.BlameTry(next, action.Machine)
	return cs.writer.store(ctx, base, core.Plan{Next: next})
}

// settled ends the intent of a first config that the machine took: its answer is all the proof there is, and enough. Nil: the
// intent stands, and the next look at the machines settles it.
func (cs *callSender) settled(ctx context.Context, base *clusterstate.State) (*clusterstate.State, error) {
	intent := *base.LoneIntent()
	if intent.Action != string(core.ActFirstConfig) || intent.Outcome != clusterstate.OutcomeOK {
		return nil, nil
	}
	if err := cs.writer.resolveFirstConfig(ctx, intent); err != nil {
		return nil, err
	}
	return cs.secrets.knownState(), nil
}

// call puts together what an action is sent with.
func (cs *callSender) call(desired core.Cluster, action core.Action, in core.Input, base *clusterstate.State) (gate.Call, error) {
	carrier, found := reached(desired, base, core.Recipient(action))
	if !found && !core.Idempotent(action.Kind) { // what is asked of Kubernetes is carried by no machine
		return gate.Call{}, trouble("NotDone", "%s on %s: the machine is no longer in Git or in the state", action.Kind, action.Machine)
	}
	c := gate.Call{Action: action, Cluster: desired.Object, Machines: desired.Machines, Declared: carrier.uuid, Base: base, Target: carrier.Target}
	c.Target.Endpoint = cmp.Or(in.Seen[carrier.Name].FoundAt, carrier.Endpoint)
	c.Etcd = core.ViewEtcd(&in)
	c.Drained = cs.kube.noteDrain
	if m, found := reached(desired, base, action.Machine); found {
		c.Worker = !m.ControlPlane
	}
	spec := gate.CallSpecs[action.Kind]
	var sent *render.Rendered
	switch {
	case action.Kind == core.ActBootstrap:
		c.Objection = display.Text(converge.BootstrapObjection(in, base, action.Operation != ""))
	case action.Kind == core.ActCreateManifests:
		c.Manifests = initialmanifest.Load(cs.revision.contents().Fleet, desired.Object, cs.machines.identities())
		cs.keys.hideOpened(cs.machines.identities())
	case action.Kind == core.ActSetImage:
		// Editing the active config keeps other changes from skipping try mode.
		edited := &render.Rendered{Config: in.Seen[action.Machine].Active}
		for component, image := range core.ImagesOf(action) {
			var err error
			if edited, err = render.SetImage(edited.Config, component, image); err != nil {
				return gate.Call{}, trouble("RenderFailed", "%w", err)
			}
		}
		sent = edited
	case action.Kind == core.ActTryCAs || action.Kind == core.ActSetCAs:
		edited, err := render.SetCAs(in.Seen[action.Machine].Active, cs.secrets.bundle().At(action.Stage))
		if err != nil {
			return gate.Call{}, trouble("RenderFailed", "%w", err)
		}
		sent = edited
	case converge.Unstages(action):
		active, err := in.Seen[action.Machine].Active.Bytes()
		if err != nil {
			return gate.Call{}, trouble("RenderFailed", "cannot encode the active config of %s", action.Machine)
		}
		c.Config = active
	case spec.Mode != "":
		target := desired.Machine(action.Machine)
		if target == nil {
			return gate.Call{}, trouble("NotDone", "%s on %s: the machine is no longer in Git", action.Kind, action.Machine)
		}
		rendered, err := cs.configFor(target, action, in.Seen[action.Machine])
		if err != nil {
			return gate.Call{}, trouble("RenderFailed", "%w", err)
		}
		if rendered.Digest != action.Digest {
			return gate.Call{}, trouble("NotDone", "the config of %s changed after the call was planned", action.Machine)
		}
		sent = rendered
	}
	if sent != nil {
		seen := in.Seen[action.Machine]
		c.Config = sent.Bytes
		c.RestartsEtcd = spec.Mode != talos.ApplyStaged && seen.Active != nil && effect.RestartsEtcd(seen.Active, sent.Config, seen.TalosVersion)
	}
	touchesEtcd := spec.Quorum != gate.LeavesEtcdAlone || c.RestartsEtcd
	if touchesEtcd && base.Bootstrap != nil && !c.Worker && !core.StopsCluster(base, action.Kind, action.Operation) {
		c.ReadEtcd = func(ctx context.Context) core.EtcdView { return cs.etcdNow(ctx, desired, in) }
	}
	return c, nil
}

// reachable is where a machine is reached, and the UUID that it must show.
type reachable struct {
	talos.Target
	uuid string
}

// reached says where a machine is reached: by Git, else by what the state remembers of it.
func reached(desired core.Cluster, s *clusterstate.State, name string) (reachable, bool) {
	if m := desired.Machine(name); m != nil {
		return reachable{talos.Target{Name: name, Endpoint: m.Spec.Endpoint, ControlPlane: core.IsControlPlane(m)}, m.Spec.UUID}, true
	}
	m := s.Machines[name]
	if m == nil || m.UUID == "" || m.Address == "" {
		return reachable{}, false
	}
	return reachable{talos.Target{Name: name, Endpoint: m.Address, ControlPlane: m.Role == string(schema.RoleControlPlane)}, m.UUID}, true
}

// etcdNow asks every control plane for its etcd.
func (cs *callSender) etcdNow(ctx context.Context, desired core.Cluster, in core.Input) core.EtcdView {
	now := in
	now.Seen = maps.Clone(in.Seen)
	targets := xslices.Filter(core.Targets(desired, in.State), func(target talos.Target) bool { return target.ControlPlane })
	for name, o := range Observe(ctx, cs.secrets.nodes(), targets, cs.timing) {
		now.Seen[name] = core.Seen{Observation: o, Config: in.Seen[name].Config}
	}
	return core.ViewEtcd(&now)
}

func (cs *callSender) gate() *gate.Gate {
	return &gate.Gate{Nodes: cs.secrets.nodes(), Kubernetes: cs.kube.lastClient(), State: cs.writer.lend(), Lease: cs.lease, Clock: cs.clock, Clocks: cs.clocks,
		Timing: cs.timing, Log: cs.log, Scrubber: cs.scrubber, BundleID: schema.ClusterID(cs.secrets.bundle().ClusterID()), Open: cs.open,
		NotSent: cs.notSent, Detach: cs.detach, Contract: cs.contract}
}

// mostNotSent is how many of the calls that were not made are remembered: each is the last one or, where writes arrive late, one shortly before.
const mostNotSent = 256

func (cs *callSender) notSent(nonce string) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cs.unsent = append(cs.unsent, nonce)
	cs.unsent = cs.unsent[max(0, len(cs.unsent)-mostNotSent):]
}

// settleUnsent says of an intent that stands without an outcome that its call was not made, where this process knows that: its write was not
// acknowledged and arrived all the same. Nobody could say so later, and a machine that loses its power meanwhile would seem to have done it.
func (cs *callSender) settleUnsent(s *clusterstate.State) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for _, i := range s.Intents() {
		if i.Outcome == "" && slices.Contains(cs.unsent, i.Nonce) {
			i.Withdraw("writing its intent was not acknowledged in time")
			i.OutcomeAt = core.Stamp(cs.clock.Now())
		}
	}
}
