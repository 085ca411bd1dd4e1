package reconcile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/talos"
)

// errNoKubernetes is in the error of a call to the Kubernetes API where the agent has no way to it.
var errNoKubernetes = errors.New("this agent has no way to the Kubernetes API")

// doIdempotent makes a call that needs a fresh lease but no intent.
func (g *Gate) doIdempotent(ctx context.Context, c call, spec callSpec) error {
	if why := refuseLease(attempt{action: c.action, state: c.base, leaseAge: leaseAge(g.Lease), leaseHeld: held(g.Lease)}); why != "" {
		return fmt.Errorf("%s on %s is %w: %s", c.action.Kind, c.action.Machine, errRefused, why)
	}
	if g.Kubernetes == nil {
		return fmt.Errorf("%s on %s was not begun: %w", c.action.Kind, c.action.Machine, errNoKubernetes)
	}
	ctx, cancel := context.WithTimeout(ctx, spec.timeout(g.Timing))
	defer cancel()
	g.Log.Debug("asked of Kubernetes", "action", c.action.Kind, "node", c.action.Node, "why", c.action.Why)
	return spec.send(ctx, delivery{call: c, spec: spec, gate: g})
}

func (d delivery) node() kube.Node { return kube.Node{Name: d.action.Node, UID: d.action.NodeUID} }

func sendCordon(ctx context.Context, d delivery) error {
	err := d.gate.Kubernetes.Cordon(ctx, d.node(), d.action.Owner)
	var others *kube.CordonedError
	if errors.As(err, &others) {
		return nil // Any cordon will do. The next observation shows its owner.
	}
	return err
}

func sendUncordon(ctx context.Context, d delivery) error {
	_, err := d.gate.Kubernetes.Uncordon(ctx, d.node(), d.action.Owner)
	return err
}

func sendEvict(ctx context.Context, d delivery) error {
	drain, err := d.gate.Kubernetes.Evict(ctx, d.node(), kube.EvictOptions{Force: d.action.Force})
	if err == nil && d.drained != nil {
		d.drained(d.action.Drain, drain)
	}
	return err
}

func sendUpdateNode(ctx context.Context, d delivery) error {
	updater, ok := d.gate.Kubernetes.(nodeUpdater)
	if !ok {
		return errors.New("this Kubernetes client cannot set labels and taints")
	}
	return updater.UpdateNode(ctx, d.node(), d.action.Set, d.action.Remove)
}

func sendDeleteNode(ctx context.Context, d delivery) error {
	return d.gate.Kubernetes.DeleteNode(ctx, d.action.Node, d.action.NodeUID)
}

func leaseAge(l Lease) time.Duration { age, _ := l.Age(); return age }

func held(l Lease) bool { _, held := l.Age(); return held }

// lookAtNode reads, for the deletion of a machine's Node, that the Node is still the one that was decided on, and that nobody
// configured answers where the machine was.
func (g *Gate) lookAtNode(ctx context.Context, c call, a attempt) (Session, attempt, error) {
	failed := func(err error) (Session, attempt, error) {
		return nil, a, fmt.Errorf("%s of %s was not begun: %w", c.action.Kind, c.action.Machine, err)
	}
	if g.Kubernetes == nil {
		return failed(errNoKubernetes)
	}
	nodes, err := g.Kubernetes.Nodes(ctx)
	if err != nil {
		return failed(err)
	}
	a.facts = map[string]string{"node": "gone"}
	for _, node := range nodes {
		if node.Name == c.action.Node {
			a.facts["node"] = node.UID
		}
	}
	seen := g.Nodes.Observe(ctx, c.target)
	if seen.Mode != talos.ModeUnknown && seen.UUID == "" {
		return failed(fmt.Errorf("what answers at the address of %s doesn't say which machine it is: %s", c.action.Machine, cmp.Or(seen.Problem, "no reason given")))
	}
	if seen.Mode == talos.ModeConfigured && talos.SameUUID(seen.UUID, c.declared) {
		return failed(fmt.Errorf("%s runs and is configured, and its kubelet would make the Node anew", c.action.Machine))
	}
	a.uuid, a.boot = c.declared, c.action.Boot // the machine is gone, and with it whoever could say so
	return nobody{}, a, nil
}

// nobody is the session of a call that goes to no machine.
type nobody struct{ Session }

func (nobody) Close() error { return nil }
