package gate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/talos"
)

// ErrNoKubernetes means that the agent has no Kubernetes client.
var ErrNoKubernetes = errors.New("this agent has no Kubernetes client")

// doIdempotent makes a call that needs a fresh lease but no intent.
func (g *Gate) doIdempotent(ctx context.Context, c Call, spec callSpec) error {
	a := Attempt{Action: c.Action, Cluster: c.Cluster, State: c.Base, LeaseAge: leaseAge(g.Lease), LeaseHeld: held(g.Lease)}
	if why := cmp.Or(refuseLease(a), refuseSpread(a)); why != diag.None {
		return refusal(c.Action, why)
	}
	if g.Kubernetes == nil {
		return fmt.Errorf("cannot start %s on %s: %w", c.Action.Kind, c.Action.Machine, ErrNoKubernetes)
	}
	ctx, cancel := context.WithTimeout(ctx, spec.timeout(g.Timing))
	defer cancel()
	g.logKubernetesCall(c.Action)
	return spec.send(ctx, g.deliver(c, spec, nil, nil))
}

func (d delivery) node() kube.Node { return kube.Node{Name: d.Action.Node, UID: d.Action.NodeUID} }

func sendCordon(ctx context.Context, d delivery) error {
	err := d.api.Cordon(ctx, d.node(), d.Action.Holder)
	if _, ok := errors.AsType[*kube.CordonedError](err); ok {
		return nil // Any cordon will do. The next observation shows its owner.
	}
	return err
}

func sendUncordon(ctx context.Context, d delivery) error {
	_, err := d.api.Uncordon(ctx, d.node(), d.Action.Holder)
	return err
}

func sendEvict(ctx context.Context, d delivery) error {
	drain, err := d.api.Evict(ctx, d.node(), kube.EvictOptions{Force: d.Action.Force, Previous: d.Action.LastRound})
	if err == nil && d.Drained != nil {
		d.Drained(d.Action.Drain, drain)
	}
	return err
}

// sendUpdateNode sets the taints and labels that a worker may not set itself. Ownership is recorded
// in the state and not on the Node, where the worker could forge it to have a taint removed.
func sendUpdateNode(ctx context.Context, d delivery) error {
	return d.api.UpdateNode(ctx, d.node(), d.Action.Set, d.Action.Remove)
}

func sendReleaseLease(ctx context.Context, d delivery) error {
	return d.api.ReleaseManagerLease(ctx, d.Action.Holder)
}

func sendPatchStorage(ctx context.Context, d delivery) error {
	err := d.api.PatchSpec(ctx, *d.Action.Patch)
	if errors.Is(err, kube.ErrChanged) {
		return nil // Longhorn updates its Nodes often. The next pass tries again.
	}
	return err
}

func sendDeleteNode(ctx context.Context, d delivery) error {
	return d.api.DeleteNode(ctx, d.Action.Node, d.Action.NodeUID)
}

func leaseAge(l Lease) time.Duration { age, _ := l.Age(); return age }

func held(l Lease) bool { _, held := l.Age(); return held }

// ProbeNode reads the facts for deleting a Node: that it is the Node decided on, and that its
// machine is no longer running with a config.
func ProbeNode(g *Gate, ctx context.Context, c Call, a Attempt) (TalosSession, Attempt, error) {
	failed := func(err error) (TalosSession, Attempt, error) {
		return nil, a, fmt.Errorf("cannot start %s of %s: %w", c.Action.Kind, c.Action.Machine, err)
	}
	if g.Kubernetes == nil {
		return failed(ErrNoKubernetes)
	}
	nodes, err := g.Kubernetes.Nodes(ctx)
	if err != nil {
		return failed(err)
	}
	a.Facts = map[string]string{"node": "gone"}
	for _, node := range nodes {
		if node.Name == c.Action.Node {
			a.Facts["node"] = node.UID
		}
	}
	seen := g.Nodes.Observe(ctx, c.Target)
	if seen.Mode != talos.ModeUnknown && seen.UUID == "" {
		return failed(fmt.Errorf("a machine responds at the address of %s but cannot be identified: %s", c.Action.Machine, cmp.Or(seen.Problem, "no reason given")))
	}
	if seen.Mode == talos.ModeConfigured && talos.SameUUID(seen.UUID, c.Declared) {
		return failed(fmt.Errorf("%s is running and configured, so its kubelet would recreate the Node", c.Action.Machine))
	}
	a.UUID, a.Boot = c.Declared, c.Action.Boot // The machine is gone and cannot report them.
	return nobody{}, a, nil
}

// nobody is the session for a call that is not sent to a machine.
type nobody struct{ TalosSession }

func (nobody) Close() error { return nil }
