package model

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/kube/workload"
)

const (
	// podStart is how long a scheduled pod needs to become ready.
	podStart = 10 * time.Second
	// containerStart is the part of that time before its container runs.
	containerStart = 3 * time.Second
	// podToleration is how long a pod stays bound to a Node that is not Ready.
	podToleration = 5 * time.Minute
	// stubbornTries is how often the scheduler returns to a Node that is the emptiest because it rejects pods.
	stubbornTries = 3
)

// Workload is a Deployment with a PodDisruptionBudget. It tolerates no taint.
type Workload struct {
	Name string
	// Zone, if set, limits the pods to the Nodes with that zone label.
	Zone         string
	MinAvailable int
	// EvictsUnready is the budget's unhealthyPodEvictionPolicy: AlwaysAllow.
	EvictsUnready bool
	// Pinned, if set, limits the pods to that machine.
	Pinned string
	// Fails keeps the pods from becoming ready. Busy has a user redeploy and scale it every few minutes.
	Fails, Busy bool
	// Selector, if set, is a label that a Node needs for new pods, as KEY=VALUE.
	Selector string
	// ByVolume makes Selector a requirement of the pods' volumes, which their spec does not show.
	ByVolume bool
	// Manifest, if set, is the ID of the bootstrap manifest that defines the workload.
	Manifest string
	// Autoscaled varies the replicas between two and eight. Flaps makes each pod unready a fifth of the time.
	Autoscaled, Flaps bool
	// Crashes makes each pod Ready for its first crashRun of every crashCycle, like one without a readiness probe.
	Crashes bool
	// Operator makes the pods those of an operator's object, of the kind OperatorKind.
	Operator bool
	// Sandboxed makes the pods use Runtime. Scheduler, if set, is the scheduler profile that they name.
	Sandboxed bool
	Scheduler string
	// Pull is how long each new pod pulls its image before it starts.
	Pull time.Duration

	cluster *Cluster

	generation, template int64
	replicas             []replica
	// created counts the pods that it has ever had.
	created int
	// ended has the pods that a kubelet has killed or rejected, oldest first.
	ended []workload.Pod
}

// replica is a pod. on is nil while it is pending.
type replica struct {
	// boot is that of its machine when it last ran.
	boot int
	// name is empty until the controller has created the pod.
	name                        string
	on                          *Machine
	created, scheduled, lastRan time.Time
	// lastUnready is the last tick at which it was not ready.
	lastUnready time.Time
	// hurt is the fault of a change that keeps it from being ready, or "".
	hurt string
	// fails and flapping keep it from being ready for reasons of its own.
	fails, flapping bool
	// rejections counts its predecessors in a row that a kubelet has ended.
	rejections int
}

// Deploy adds a workload, whose pods are scheduled at the next tick.
func (c *Cluster) Deploy(w Workload, replicas int) *Workload {
	w.cluster = c
	w.replicas = make([]replica, replicas)
	c.Workloads = append(c.Workloads, &w)
	return &w
}

// Fits reports whether the labels, taints and capacity of a machine's Node permit the workload's pods.
func (w *Workload) Fits(m *Machine) bool {
	if m.Node == nil || !w.accepts(&m.Node.Node) || !m.hasRoom() {
		return false
	}
	return w.placedOn(m)
}

// accepts reports whether the Node has the selected label, and no taint.
func (w *Workload) accepts(node *kube.Node) bool {
	return len(node.Taints) == 0 && (w.Selector == "" || slices.Contains(node.Metadata, w.Selector))
}

// placedOn reports whether Pinned and Zone permit the machine.
func (w *Workload) placedOn(m *Machine) bool {
	if w.Pinned != "" && w.Pinned != m.Name {
		return false
	}
	return w.Zone == "" || m.Active != nil && m.Active.zone == w.Zone
}

// Pending reports whether a pod has no Node.
func (w *Workload) Pending() bool { return w.count(nil) > 0 }

func (w *Workload) count(on *Machine) (n int) {
	for _, r := range w.replicas {
		if r.on == on {
			n++
		}
	}
	return n
}

func (r replica) ready() bool {
	if r.hurt != "" || r.fails || r.flapping {
		return false
	}
	return r.on != nil && r.on.RunsPods() && r.on.now().Sub(r.scheduled) >= podStart
}

// budget returns the status of the workload's budget.
func (w *Workload) budget() kube.Budget {
	b := kube.Budget{Namespace: "shop", Name: w.Name, Wanted: int32(w.MinAvailable), Expected: int32(len(w.replicas))}
	for _, r := range w.replicas {
		if r.ready() {
			b.Healthy++
		}
	}
	b.Allowed = max(0, b.Healthy-b.Wanted)
	return b
}

// protects reports whether the budget refuses an eviction. A pod that is not ready may go while
// the budget is met, as under Kubernetes's default policy.
func (w *Workload) protects(r replica) bool {
	if w.EvictsUnready && !r.ready() {
		return false
	}
	b := w.budget()
	return b.Allowed == 0 && (r.ready() || b.Healthy < b.Wanted)
}

// RunsPods reports whether the machine runs, and its Node is Ready.
func (m *Machine) RunsPods() bool {
	return m.Powered && m.Stage == StageRunning && m.Node != nil && m.Node.Ready == fact.Yes
}

// HasPods reports whether a drain would find a pod to evict.
func (m *Machine) HasPods() bool {
	return m.Node != nil && m.Node.Pods > 0 || slices.ContainsFunc(m.Cluster.Workloads, func(w *Workload) bool { return w.count(m) > 0 })
}

// KeepsBrokenPods reports whether a budget refuses to release a pod that the machine itself has broken.
func (m *Machine) KeepsBrokenPods() bool {
	if m.Hurt() == "" {
		return false
	}
	for _, w := range m.Cluster.Workloads {
		for _, r := range w.replicas {
			if r.on == m && !r.ready() && w.protects(r) {
				return true
			}
		}
	}
	return false
}

// DrainStarved reports whether a budget keeps a pod on the machine because a replacement has no Node.
func (m *Machine) DrainStarved() bool {
	return slices.ContainsFunc(m.Cluster.Workloads, func(w *Workload) bool { return w.count(m) > 0 && w.Pending() && w.budget().Allowed == 0 })
}

// schedule replaces the pods of lost Nodes, and binds each pending pod to the emptiest Node that fits.
func (c *Cluster) schedule() {
	if len(c.Workloads) == 0 || !c.Served() || c.ReadOnly() {
		return
	}
	for _, w := range c.Workloads {
		for n := range w.replicas {
			r := &w.replicas[n]
			w.stepPod(r, c.now())
			if !r.ready() {
				r.lastUnready = c.now()
			}
		}
		if w.Pending() {
			c.bind(w)
		}
	}
}

// newPod returns a pending pod with a name that no other has had, or a missing one if the API refuses it.
func (w *Workload) newPod(now time.Time) replica {
	if w.cluster.refusingMachine() != nil {
		return replica{}
	}
	w.created++
	return replica{name: fmt.Sprint(w.Name, "-", w.created-1), created: now}
}

// stepPod creates a missing pod, and replaces one whose Node is lost or evicts it.
func (w *Workload) stepPod(r *replica, now time.Time) {
	switch {
	case r.name == "":
		*r = w.newPod(now)
	case r.on == nil:
	case r.on.Node != nil && slices.ContainsFunc(r.on.Node.Taints, evicts):
		*r = w.newPod(now)
	case r.on.RunsPods():
		w.runPod(r, now)
	case r.on.Node == nil || now.Sub(r.lastRan) >= podToleration:
		*r = w.newPod(now)
	}
}

func evicts(taint string) bool { return strings.HasSuffix(taint, ":NoExecute") }

func (c *Cluster) bind(w *Workload) {
	if !c.schedules(w.Scheduler) {
		return
	}
	var open []*Machine
	for _, m := range c.Machines {
		if m.RunsPods() && !m.Node.Unschedulable && w.Fits(m) {
			open = append(open, m)
		}
	}
	if len(open) == 0 {
		return
	}
	load := map[*Machine]int{}
	for _, r := range w.replicas {
		load[r.on]++
	}
	for n := range w.replicas {
		r := &w.replicas[n]
		if r.on != nil || r.name == "" {
			continue
		}
		open = slices.DeleteFunc(open, func(m *Machine) bool { return m.podCount() >= m.maxPods() })
		if len(open) == 0 {
			return
		}
		r.on = slices.MinFunc(open, func(a, b *Machine) int { return load[a] - load[b] })
		if r.rejections > stubbornTries {
			r.on = open[r.rejections%len(open)]
		}
		r.scheduled = c.now().Add(w.Pull)
		r.lastRan = c.now()
		r.fails = w.Fails
		if r.on.stopsNewPod(w) {
			r.hurt = r.on.hurt
		}
		load[r.on]++
	}
}

// evictReplicas evicts the workloads' pods that their budgets release, and returns all that it found.
func (m *Machine) evictReplicas() (found []kube.Pod) {
	for _, w := range m.Cluster.Workloads {
		w.ended = slices.DeleteFunc(w.ended, func(pod workload.Pod) bool { return pod.Node == m.Node.Name })
		for n, r := range w.replicas {
			if r.on != m {
				continue
			}
			pod := kube.Pod{Namespace: "shop", Name: r.name, Terminating: !w.protects(r)}
			if pod.Terminating {
				w.replicas[n] = w.newPod(m.now())
			} else {
				pod = w.refusal(r)
			}
			found = append(found, pod)
		}
	}
	return found
}

// readScheduling reads the labels, and the taints that a Node is created with.
func (c *Config) readScheduling() {
	if node := c.Provider.K8sNodeConfig(); node != nil {
		c.zone = node.Labels()["topology.kubernetes.io/zone"]
		for key, value := range node.Labels() {
			c.labels = append(c.labels, key+"="+value)
		}
		slices.Sort(c.labels)
		const controlPlane = "node-role.kubernetes.io/control-plane"
		if _, tainted := node.Taints()[controlPlane]; tainted {
			c.taints = append(c.taints, controlPlane+":NoSchedule")
		}
	}
	if kubelet := c.Provider.K8sKubeletConfig(); kubelet != nil {
		taints, _ := kubelet.ExtraConfig()["registerWithTaints"].([]any)
		for _, entry := range taints {
			taint, _ := entry.(map[string]any)
			c.taints = append(c.taints, strings.Replace(fmt.Sprintf("%v=%v:%v", taint["key"], taint["value"], taint["effect"]), "=:", ":", 1))
		}
	}
}

// applyLabels replaces the labels that came from the previous config.
func (n *Node) applyLabels(labels []string) {
	if slices.Equal(n.labels, labels) {
		return
	}
	kept := slices.DeleteFunc(slices.Clone(n.Metadata), func(entry string) bool { return slices.Contains(n.labels, entry) || slices.Contains(labels, entry) })
	n.Metadata = append(kept, labels...)
	n.labels = labels
}

// UpdateNode sets and removes labels and taints. Every taint of the model repels pods.
func (k Kubernetes) UpdateNode(ctx context.Context, node kube.Node, set, remove []string) error {
	return k.change(ctx, "UpdateNode", "update-node", node, func(m *Machine) error {
		n := m.Node
		kept := slices.DeleteFunc(slices.Clone(n.Metadata), func(entry string) bool { return slices.Contains(set, entry) || slices.Contains(remove, entry) })
		n.Metadata = append(kept, set...)
		n.Taints = slices.DeleteFunc(slices.Clone(n.Metadata), func(entry string) bool { return !strings.Contains(entry, ":") })
		return nil
	})
}

// HasHurtPod reports whether a change keeps one of the pods from being ready.
func (w *Workload) HasHurtPod() bool {
	return slices.ContainsFunc(w.replicas, func(r replica) bool { return r.hurt != "" })
}
