package reconcile

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"ichor.maesh.dev/internal/initialmanifest"
	"ichor.maesh.dev/internal/xslices"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/reconcile/internal/converge"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/gate"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// act does what the plan asks for, one call at a time; after a call that isn't a first config everything is looked at anew.
func (w *worker) act(ctx context.Context, desired Cluster, plan Plan, in core.Input) (acted bool, err error) {
	if len(plan.Actions) > 0 && plan.Actions[0].InWave {
		return w.actOnWave(ctx, desired, plan.Actions, in)
	}
	for _, action := range plan.Actions {
		base, _ := w.state.Known()
		if base == nil {
			return false, trouble("StateUnavailable", "the state of %s was not read", w.name)
		}
		if base.Intent != nil {
			// Only a first config that the machine took lets the next one follow in the same pass.
			if base, err = w.settled(ctx, base); err != nil || base == nil {
				return true, err
			}
		}
		c, err := w.call(desired, action, in, base)
		if err != nil {
			return false, err
		}
		if err := w.gate().Do(ctx, c); err != nil {
			if errors.Is(err, statefile.ErrOtherWriter) || errors.Is(err, statefile.ErrNotWriter) {
				return false, w.fenced(err)
			}
			if action.Kind == ActFirstConfig && errors.Is(err, gate.ErrUntouched) || action.Kind == ActUpdateNode && !errors.Is(err, gate.ErrRefused) {
				w.deferMachine(action.Machine, err)
				w.log.Warn("cannot configure machine", "machine", action.Machine, "why", err)
				continue
			}
			if action.Kind == ActUncordon {
				w.deferMachine(action.Machine, err)
			}
			return acted, cmp.Or(w.blameTry(ctx, action, err), trouble("NotDone", "%w", err))
		}
		if action.Kind == ActUncordon {
			delete(w.deferred, action.Machine)
		}
		if action.Kind == ActUpdateNode {
			continue
		}
		if core.Idempotent(action.Kind) {
			return w.pacer.skipPause(action, w.kube.drains[action.Drain]), nil
		}
		acted = true
		if core.StopsCluster(base, action.Kind, action.Operation) {
			if accepted, err := w.settleShutdown(ctx); err != nil || !accepted {
				return true, err
			}
			continue
		}
		if action.Kind != ActFirstConfig {
			return true, nil
		}
	}
	return acted, nil
}

// deferMachine lets other machines go first for a while, after a call for this one has failed.
func (w *worker) deferMachine(name string, failure error) {
	w.deferred[name] = deferral{w.agent.scrubber.Text(failure.Error()), w.agent.clock.Now().Add(12 * w.agent.timing.Retry)}
}

// blameTry stores that a confirmation could not connect. No observation would show it, because
// observations keep their connection.
func (w *worker) blameTry(ctx context.Context, action Action, failure error) error {
	if action.Kind != ActConfirm || !errors.As(failure, new(gate.DialError)) {
		return nil
	}
	base, _ := w.state.Known()
	if base == nil {
		return nil
	}
	next := core.CloneState(base)
	converge.BlameTry(next, action.Machine)
	return w.store(ctx, base, Plan{Next: next})
}

// settled ends the intent of a first config that the machine took: its answer is all the proof there is, and enough. Nil: the
// intent stands, and the next look at the machines settles it.
func (w *worker) settled(ctx context.Context, base *statefile.State) (*statefile.State, error) {
	intent := *base.Intent
	if intent.Action != string(ActFirstConfig) || intent.Outcome != statefile.OutcomeOK {
		return nil, nil
	}
	err := w.state.Swap(ctx, func(s *statefile.State) error {
		if s.Intent == nil || s.Intent.Nonce != intent.Nonce {
			return core.ErrStale
		}
		s.Intent = nil
		return nil
	}, statefile.Event{Action: "Resolved", Machine: intent.Machine, Message: "the machine accepted its config",
		Details: map[string]string{"call": intent.Action, "nonce": intent.Nonce}})
	if err != nil {
		return nil, w.fenced(err)
	}
	next, _ := w.state.Known()
	return next, nil
}

// call puts together what an action is sent with.
func (w *worker) call(desired Cluster, action Action, in core.Input, base *statefile.State) (gate.Call, error) {
	carrier, found := reached(desired, base, core.Recipient(action))
	if !found && !core.Idempotent(action.Kind) { // what is asked of Kubernetes is carried by no machine
		return gate.Call{}, trouble("NotDone", "%s on %s: the machine is no longer in Git or in the state", action.Kind, action.Machine)
	}
	c := gate.Call{Action: action, Cluster: desired.Object, Machines: desired.Machines, Declared: carrier.uuid, Base: base, Target: carrier.Target}
	c.Target.Endpoint = cmp.Or(in.Seen[carrier.Name].FoundAt, carrier.Endpoint)
	c.Etcd = core.ViewEtcd(&in)
	c.Drained = func(key string, drain kube.Drain) {
		if w.kube.drains == nil {
			w.kube.drains = map[string]*kube.Drain{}
		}
		w.kube.drains[key] = &drain
	}
	if m, found := reached(desired, base, action.Machine); found {
		c.Worker = !m.ControlPlane
	}
	spec := gate.CallSpecs[action.Kind]
	if spec.Quorum != gate.LeavesEtcdAlone && base.Bootstrap != nil && !c.Worker && !core.StopsCluster(base, action.Kind, action.Operation) {
		c.ReadEtcd = func(ctx context.Context) core.EtcdView { return w.etcdNow(ctx, desired, in) }
	}
	switch {
	case action.Kind == ActBootstrap:
		c.Objection = converge.BootstrapObjection(in, base, action.Operation != "").String()
	case action.Kind == core.ActCreateManifests:
		c.Manifests = initialmanifest.Load(w.good.Fleet, desired.Object, w.compare.identities)
		w.agent.hideOpened(w.compare.identities)
	case action.Kind == core.ActSetImage:
		// Editing the active config keeps other changes from skipping try mode.
		edited := &talos.Rendered{Config: in.Seen[action.Machine].Active}
		for component, image := range core.ImagesOf(action) {
			var err error
			if edited, err = talos.SetImage(edited.Config, component, image); err != nil {
				return gate.Call{}, trouble("RenderFailed", "%w", err)
			}
		}
		c.Config = edited.Bytes
	case action.Kind == core.ActTryCAs || action.Kind == core.ActSetCAs:
		edited, err := w.bundle.At(action.Stage).SetCAs(in.Seen[action.Machine].Active)
		if err != nil {
			return gate.Call{}, trouble("RenderFailed", "%w", err)
		}
		c.Config = edited.Bytes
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
		rendered, err := w.configFor(target, action, in.Seen[action.Machine])
		if err != nil {
			return gate.Call{}, trouble("RenderFailed", "%w", err)
		}
		if rendered.Digest != action.Digest {
			return gate.Call{}, trouble("NotDone", "the config of %s changed after the call was planned", action.Machine)
		}
		c.Config = rendered.Bytes
	}
	return c, nil
}

// reachable is where a machine is reached, and the UUID that it must show.
type reachable struct {
	talos.Target
	uuid string
}

// reached says where a machine is reached: by Git, else by what the state remembers of it.
func reached(desired Cluster, s *statefile.State, name string) (reachable, bool) {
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
func (w *worker) etcdNow(ctx context.Context, desired Cluster, in core.Input) core.EtcdView {
	now := in
	now.Seen = maps.Clone(in.Seen)
	targets := xslices.Filter(core.Targets(desired, in.State), func(target talos.Target) bool { return target.ControlPlane })
	for name, o := range Observe(ctx, w.nodes, targets, w.agent.timing) {
		now.Seen[name] = Seen{Observation: o, Config: in.Seen[name].Config}
	}
	return core.ViewEtcd(&now)
}

func (w *worker) gate() *Gate {
	return &Gate{Nodes: w.nodes, Kubernetes: w.kube.api, State: w.state, Lease: w.agent.leaseOf(w.name), Clock: w.agent.clock, Clocks: w.agent.clocks,
		Timing: w.agent.timing, Log: w.log, Scrubber: w.agent.scrubber, BundleID: schema.ClusterID(w.bundle.ClusterID()), Open: &w.agent.open,
		NotSent: w.notSent, Detach: w.detach, Contract: w.contract}
}

// mostNotSent is how many of the calls that were not made are remembered: each is the last one or, where writes arrive late, one shortly before.
const mostNotSent = 256

func (w *worker) notSent(nonce string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.unsent = append(w.unsent, nonce)
	w.unsent = w.unsent[max(0, len(w.unsent)-mostNotSent):]
}

// settleUnsent says of an intent that stands without an outcome that its call was not made, where this process knows that: its write was not
// acknowledged and arrived all the same. Nobody could say so later, and a machine that loses its power meanwhile would seem to have done it.
func (w *worker) settleUnsent(s *statefile.State) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, i := range s.Intents() {
		if i.Outcome == "" && slices.Contains(w.unsent, i.Nonce) {
			i.Outcome, i.Message, i.OutcomeAt = statefile.OutcomeRefused, statefile.WithdrawnMessage("writing its intent was not acknowledged in time"), core.Stamp(w.agent.clock.Now())
		}
	}
}
