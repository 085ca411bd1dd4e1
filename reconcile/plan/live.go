package plan

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"ichor.maesh.dev/internal/network/nodeproxy"
	"ichor.maesh.dev/reconcile/compare"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/forecast"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/connection"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/talos/secretbundle"
)

// look makes the input of what the machines run now and of what is remembered. close ends the connections.
func (c *clusterPlan) look(ctx context.Context, in *core.Input, bundle *secretbundle.Bundle) (closeNodes func(), err error) {
	look := c.options.Look
	known := false
	if look.State != nil {
		if in.State, err = look.State(ctx, c.name, bundle); err != nil {
			return nil, fmt.Errorf("cannot read the state of %s: %w", c.name, err)
		}
		c.state, known = in.State, in.State != nil
	}
	if !known {
		in.State = &clusterstate.State{SchemaVersion: clusterstate.SchemaVersion, Writer: clusterstate.Writer{ID: "plan", Epoch: 1, Since: in.Now}}
	}
	if known && look.Foreground != nil {
		in.State = core.CloneState(in.State)
		in.State.Writer.Epoch++ // A new writer retries a config whose try was interrupted.
	}
	if err := c.loadSubmissions(ctx, in); err != nil {
		return nil, err
	}
	c.upstreamBlocks = c.upstreamProblem(ctx)
	c.nodes = look.Nodes(bundle)
	targets := core.Targets(in.Cluster, in.State)
	for n := range targets {
		targets[n].Links = true
	}
	for n := range targets {
		targets[n].Layouts = true // For the placement of volumes.
	}
	seen := c.observe(ctx, in, targets)
	if err := ctx.Err(); err != nil {
		c.nodes.Close()
		return nil, err
	}
	if !known {
		c.remember(in, seen)
	}
	in.Now = c.options.Now
	fleets := []*schema.Fleet{c.change.Proposed}
	if c.hasBase {
		fleets = append(fleets, c.change.Base)
	}
	in.Seen = c.after.compare.Compare(in.Cluster, c.state, seen, slices.Values(fleets))
	c.omitAdditions(in)
	c.readSilentNodes(ctx, in)
	c.findStorage(ctx, in)
	forecast.Approve(in.State, in.Cluster, in.Now)
	return func() { c.nodes.Close() }, nil
}

// remember puts into an empty state what can be told from the machines themselves: those that bear an Ichor's mark are taken for
// this one's.
func (c *clusterPlan) remember(in *core.Input, seen map[string]talos.Observation) {
	in.State.Machines = map[string]*clusterstate.MachineState{}
	if c.options.Look.Foreground != nil { // The run starts from an empty state too.
		c.note("there is no state for %s yet", c.name)
		return
	}
	marks := map[string]bool{}
	for name, o := range seen {
		mark := render.StateAnnotationOf(o.Active)
		if o.Mode != talos.ModeConfigured || mark == "" {
			continue
		}
		marks[mark] = true
		in.State.Machines[name] = &clusterstate.MachineState{Managed: true, ConfigDigest: o.ActiveDigest, PersistentDigest: o.PersistentDigest}
		in.State.Origin = clusterstate.OriginNew
	}
	switch {
	case c.options.Look.State != nil:
		c.note("there is no state for %s yet", c.name)
		return
	case len(marks) == 0:
		c.note("the state of %s is unknown without --state", c.name)
		return
	}
	found := slices.Sorted(maps.Keys(marks))
	in.Mark, c.stateUnknown = found[0], true
	c.after.compare = compare.New(c.change.Proposed, c.after.cluster.Object, c.bundle, c.options.Identities, in.Mark)
	c.note("the state of %s is unknown without --state; this plan assumes that the agent manages the machines with state ID %s", c.name, in.Mark)
}

// dryRuns puts what the machines showed into the plan, and asks those whose config changes what they would say to it.
func (c *clusterPlan) dryRuns(ctx context.Context, in core.Input) error {
	if c.options.Look == nil {
		return nil
	}
	var group sync.WaitGroup
	c.out.Volumes = map[string][]Volume{}
	for n := range c.out.Machines {
		m := &c.out.Machines[n]
		s, looked := in.Seen[m.Name]
		if !looked {
			continue
		}
		m.Live = &Live{Mode: cmp.Or(string(s.Mode), "unreachable"), Stage: s.Stage, Ready: s.Ready, TalosVersion: c.clean(s.TalosVersion), Problem: c.clean(s.Problem)}
		if volumes := c.volumes(in, m.Name); volumes != nil {
			c.out.Volumes[m.Name] = volumes
		}
		// Talos refuses other configs during a dry run, so observe mode leaves the other tool undisturbed.
		if m.Outcome != OutcomeLive && m.Outcome != OutcomeReboot && m.Diff == "" || in.Cluster.Object.Spec.Observes() {
			m.Live.DryRun = "not-sent"
			continue
		}
		if why := notAsked(in, m.Name, s); why != "" {
			m.Live.DryRun, m.Live.DryRunMessage = "not-sent", c.clean(why)
			continue
		}
		group.Go(func() { c.dryRun(ctx, in, m, s) })
	}
	group.Wait()
	return ctx.Err()
}

// notAsked says why a machine gets no dry run.
func notAsked(in core.Input, name string, s core.Seen) string {
	view := s.Config
	switch {
	case s.Mode != talos.ModeConfigured:
		return name + " is in maintenance mode and cannot be authenticated"
	case !core.Marked(&in, in.State.Machines[name], view.Owner):
		return fmt.Sprintf("%s is managed by another Ichor instance (state ID %s)", name, view.Owner)
	case view.Persistent != "" && view.Persistent != view.Active:
		return fmt.Sprintf("%s has a staged or tried config", name)
	case view.Problem != "" || view.Wanted == "":
		return "its config cannot be rendered"
	}
	return ""
}

const wouldBeLogged = "the change needs a reboot, and Talos before v1.14 would write it to its log"

func (c *clusterPlan) dryRun(ctx context.Context, in core.Input, m *Machine, s core.Seen) {
	declared := in.Cluster.Machine(m.Name)
	rendered, err := c.after.compare.Desired(declared, s.Observation)
	if err == nil && s.WouldLogChange(rendered.Config) {
		m.Live.DryRun = "not-sent"
		m.Live.DryRunMessage = wouldBeLogged
		return
	}
	if err == nil {
		bounded, cancel := context.WithTimeout(ctx, in.Timing.Call)
		defer cancel()
		// A staged dry run would stop the timer of a try, and no observation can rule a try out: Talos
		// shows no stored config after a boot, and a try may start at any moment.
		const staged = false
		err = c.nodes.DryRun(bounded, talos.Target{Name: m.Name, Endpoint: cmp.Or(s.FoundAt, declared.Spec.Endpoint)}, declared.Spec.UUID, rendered.Bytes, staged)
	}
	switch {
	case err == nil:
		m.Live.DryRun = "ok"
		return
	case errors.Is(err, connection.ErrNotSent):
		m.Live.DryRun = "not-sent"
	case talos.Classify(err) == talos.OutcomeRefused:
		m.Live.DryRun = "refused"
	default:
		m.Live.DryRun = "unknown"
	}
	m.Live.DryRunMessage = c.clean(err.Error())
}

// kubernetes creates a client that is bound to the cluster's node proxy.
func (c *clusterPlan) kubernetes(ctx context.Context, cluster core.Cluster) (gate.KubernetesAPI, error) {
	api, err := c.options.Look.Kubernetes(c.bundle, core.KubernetesServers(cluster))
	if err != nil {
		return nil, err
	}
	nodeproxy.Bind(ctx, api)
	return gate.AdaptKubernetes(api), nil
}
