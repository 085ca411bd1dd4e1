package recovery

import (
	"context"
	"errors"
	"slices"
	"time"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/talos"
)

// Kubernetes is the cluster's Kubernetes API. [*kube.Client] implements it. Recovering etcd never
// depends on it: it is called only once etcd responds, and any steps that had to be skipped without
// it are reported.
type Kubernetes interface {
	// Nodes returns each Node with its readiness and heartbeat. Success also shows that the API is
	// available.
	Nodes(ctx context.Context) ([]kube.Node, error)
	// Revision returns the current etcd revision according to the API server.
	Revision(ctx context.Context) (int64, error)
	// Agents returns the CNI and kube-proxy pods.
	Agents(ctx context.Context) ([]kube.Agent, error)

	// Mutating calls. Each is preceded by [Fence.Check].
	Cordon(ctx context.Context, node kube.Node, owner string) error
	Uncordon(ctx context.Context, node kube.Node, owner string) (bool, error)
	Evict(ctx context.Context, node kube.Node, options kube.EvictOptions) (kube.Drain, error)
	DeleteAgent(ctx context.Context, agent kube.Agent) error
}

// managerLease is an optional extension of Kubernetes. Without it the controller manager is assumed to run.
type managerLease interface {
	ControllerManagerRenewed(ctx context.Context) (time.Time, error)
}

var _ managerLease = (*kube.Client)(nil)

// managerTimeout is how long one observed renewal counts. The lease is renewed every two seconds.
const managerTimeout = 30 * time.Second

// managerDown reports whether kube-controller-manager has not been seen to renew its lease lately.
// The lease is restored with the snapshot, so only a change between two reads is evidence.
func (r *Run) managerDown(ctx context.Context) (bool, error) {
	api, ok := r.Kubernetes.(managerLease)
	if !ok {
		return false, nil
	}
	renewed, err := api.ControllerManagerRenewed(ctx)
	if errors.Is(err, errors.ErrUnsupported) {
		return false, nil
	}
	if err != nil {
		return true, err
	}
	if r.managerRenewed != nil && !renewed.Equal(*r.managerRenewed) {
		r.managerUntil = r.passed() + managerTimeout
	}
	r.managerRenewed = &renewed
	return r.passed() >= r.managerUntil, nil
}

// podsCanMove reports whether another node can take a node's pods. Readiness is ignored: right after a
// restore, Nodes report the snapshot's conditions or are about to become Ready.
func (k *kubernetesSeen) podsCanMove(from kube.Node) bool {
	for _, node := range k.Nodes {
		if node.Ready = fact.Yes; node.Name != from.Name && node.TakesPodsOf(from) {
			return true
		}
	}
	return len(k.Strangers) > 0
}

// silent says whether it has kept silent for so long that what needs it is done without.
func (k *kubernetesSeen) silent(limit time.Duration) bool {
	return k.None || k.Problem != "" && k.Away >= limit
}

// kubernetesLook bounds one look at the Kubernetes API.
const kubernetesLook = 20 * time.Second

// kubernetesSeen is what one look at the Kubernetes API showed.
type kubernetesSeen struct {
	// None says that no way to it is known, whatever is waited for.
	None bool
	// Problem is why it can't be asked, and Away for how long this process has asked in vain. Empty and zero where it answers.
	Problem string
	Away    time.Duration
	// Nodes are those of the marker's machines and workers, by machine. Strangers are the names of all others, except those of excluded machines.
	Nodes     map[string]kube.Node
	Strangers []string
	// Doubts say of machines without a Node why it isn't known that they have none.
	Doubts map[string]string
	// Agents are the pods that keep the nodes' forwarding, and Revision what etcd has reached; only in PhaseReconciling.
	Agents   []kube.Agent
	Revision int64
	// ManagerDown is set while nothing shows that a deleted pod would be replaced.
	ManagerDown bool
}

// asksKubernetes says in which phases there is an etcd for the Kubernetes API to serve from.
func (p Phase) asksKubernetes() bool {
	return p == PhaseJoining || p == PhaseReconciling || p == PhaseCancelling
}

// lookAtKubernetes asks the Kubernetes API, in the phases that need it; nil in the others.
func (r *Run) lookAtKubernetes(ctx context.Context) *kubernetesSeen {
	if !r.marker.Phase.asksKubernetes() {
		return nil
	}
	if r.Kubernetes == nil {
		return &kubernetesSeen{None: true, Problem: "no Kubernetes client is configured", Away: r.passed()}
	}
	ctx, cancel := context.WithTimeout(ctx, kubernetesLook)
	defer cancel()
	look, err := r.askKubernetes(ctx)
	if err != nil {
		if r.away == notSeen {
			r.away = r.passed()
		}
		return &kubernetesSeen{Problem: r.Scrubber.Text(err.Error()), Away: r.passed() - r.away}
	}
	r.away = notSeen
	return look
}

// askKubernetes asks for what the phase needs.
func (r *Run) askKubernetes(ctx context.Context) (look *kubernetesSeen, err error) {
	look = &kubernetesSeen{}
	if r.marker.Phase == PhaseReconciling {
		if look.Revision, err = r.Kubernetes.Revision(ctx); err != nil {
			return nil, err
		}
		if look.Agents, err = r.Kubernetes.Agents(ctx); err != nil {
			return nil, err
		}
	}
	// An API server that still serves the old etcd would show another lease.
	if len(look.Agents) > 0 && look.Revision >= r.marker.Snapshot.at() {
		if look.ManagerDown, err = r.managerDown(ctx); err != nil {
			return nil, err
		}
	}
	nodes, err := r.Kubernetes.Nodes(ctx)
	if err != nil {
		return nil, err
	}
	look.Nodes, look.Doubts = nodesOf(r.marker.everyone(), r.seen, nodes)
	explained, _ := nodesOf(slices.Concat(r.marker.everyone(), r.Excluded), r.seen, nodes)
	for _, node := range nodes {
		known := false
		for _, one := range explained {
			known = known || one.Name == node.Name
		}
		if !known {
			look.Strangers = append(look.Strangers, node.Name)
		}
	}
	return look, nil
}

// nodesOf finds each machine's Node: the one whose kubelet reports its UUID, else the one of its name, or of the host name that it says it
// has, at its address.
func nodesOf(machines []Machine, seen map[string]Seen, nodes []kube.Node) (of map[string]kube.Node, doubts map[string]string) {
	var known []kube.Identity
	for _, m := range machines {
		known = append(known, kube.Identity{Name: m.Name, SameUUID: func(other string) bool { return talos.SameUUID(m.UUID, other) },
			Names: []string{m.Name, seen[m.Name].Hostname}, Declared: []string{talos.Target{Endpoint: m.Endpoint}.Host()}})
	}
	of, _, doubts = kube.Match(known, nodes)
	return of, doubts
}
