package model

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/kube/workload"
)

const (
	// Registry has the images of the node agent and of every workload.
	Registry = "registry.example.com"
	// OperatorKind owns the pods of a workload that has [Workload.Operator] set.
	OperatorKind = "Cluster.postgresql.cnpg.io"
	// mostUnready bounds [workload.Owner.Unready].
	mostUnready = 20
)

var nodeAgent = workload.Ref{Kind: workload.DaemonSet, Name: NodeAgent}

// Workloads answers as [kube.Client.Workloads] does.
func (k Kubernetes) Workloads(ctx context.Context, q workload.Query) (view workload.View, err error) {
	err = k.call(ctx, "Workloads", func() error {
		k.Cluster.WorkloadReads++
		if k.Cluster.WorkloadsDown != "" {
			return unavailable(k.Cluster.WorkloadsDown)
		}
		view = k.Cluster.answer(q)
		return nil
	})
	return view, err
}

// viewBuilder collects only what a query selects, so that a caller cannot rely on more.
type viewBuilder struct {
	view  workload.View
	query workload.Query
	// nodes has the Nodes of the query that exist.
	nodes map[string]bool
}

func (c *Cluster) answer(q workload.Query) workload.View {
	b := viewBuilder{query: q, nodes: map[string]bool{}}
	b.view = workload.View{Nodes: map[string]workload.Node{}, Owners: map[workload.Ref]workload.Owner{}}
	b.view.ReadySince = map[workload.Ref][]time.Time{}
	b.view.ReadyOn = map[workload.Ref][]string{}
	if q.Placements {
		b.view.Placements = map[workload.Ref]workload.Placement{}
	}
	b.addNodes(c)
	if q.NewPods {
		b.addNeeds(c)
	}
	if c.Plugins {
		b.addNodeAgent(c)
	}
	for _, w := range c.Workloads {
		b.addWorkload(c, w)
	}
	if lease := c.election.Lease; q.Manager && !lease.Renewed.IsZero() {
		b.view.Manager = &lease
	}
	return b.view
}

func (b *viewBuilder) addNodes(c *Cluster) {
	asked := map[string]bool{}
	for _, name := range b.query.Nodes {
		asked[name] = true
	}
	for _, m := range c.Machines {
		if m.Node != nil && (b.query.Cluster || asked[m.Node.Name]) {
			b.nodes[m.Node.Name] = asked[m.Node.Name]
			node := m.plugins()
			m.offer(&node, asked[m.Node.Name])
			b.view.Nodes[m.Node.Name] = node
		}
	}
}

func (b *viewBuilder) addNodeAgent(c *Cluster) {
	owner := workload.Owner{Generation: 1 + c.agentUpdate.generation, Template: fmt.Sprint("template-", c.agentUpdate.template)}
	listed := slices.Contains(b.query.Owners, nodeAgent)
	selected := listed || b.query.Cluster
	for _, m := range c.Machines {
		if m.Node == nil {
			continue
		}
		owner.Desired++
		if m.agentReady() {
			owner.Ready++
		} else if listed && len(owner.Unready) < mostUnready {
			owner.Unready = append(owner.Unready, m.agentPod())
		}
		if b.nodes[m.Node.Name] {
			selected = true
			b.addPod(m.agentPod())
		}
	}
	if selected {
		b.view.Owners[nodeAgent] = owner
	}
}

func (b *viewBuilder) addWorkload(c *Cluster, w *Workload) {
	owner := workload.Owner{Generation: w.generation + 1, Template: fmt.Sprint("template-", w.template), Desired: len(w.replicas)}
	if w.Manifest != "" {
		owner.FromManifests = true
		owner.Template += fmt.Sprint("-", Draw(0, c.Synced[w.Manifest]))
	}
	listed := slices.Contains(b.query.Owners, w.Ref())
	selected := listed || b.query.Cluster && !w.Operator
	if b.query.Operators && w.Operator {
		selected = true
	}
	pods := 0
	for _, r := range w.replicas {
		if r.name == "" {
			continue
		}
		pods++
		if r.ready() {
			owner.Ready++
		}
		if listed && r.ready() {
			b.view.ReadySince[w.Ref()] = append(b.view.ReadySince[w.Ref()], r.lastUnready)
			b.view.ReadyOn[w.Ref()] = append(b.view.ReadyOn[w.Ref()], r.node())
		}
		suspect := !r.ready() || w.Crashes && w.pod(r).Restarts > 0
		if listed && suspect && len(owner.Unready) < mostUnready {
			owner.Unready = append(owner.Unready, w.pod(r))
		}
		if b.nodes[r.node()] {
			selected = true
			b.addPod(w.pod(r))
		}
	}
	for _, pod := range w.ended {
		if listed {
			owner.AddEnded(pod)
		}
		if listed && pod.Rejected {
			owner.AddRejected(pod)
		}
		if b.nodes[pod.Node] {
			selected = true
			b.addPod(pod)
		}
	}
	if w.Operator {
		owner = workload.Owner{Desired: pods, Ready: owner.Ready, Unready: owner.Unready, Rejected: owner.Rejected, Ended: owner.Ended}
		selected = selected && pods+len(w.ended) > 0
	}
	owner.Missing = owner.Desired - owner.Ready
	if pods < owner.Desired && c.refusingMachine() != nil {
		owner.Refusal = Refusal
	}
	if selected {
		b.view.Owners[w.Ref()] = owner
	}
	if selected && b.query.Placements {
		b.view.Placements[w.Ref()] = workload.PlacementOf(w.podSpec())
	}
}

func (w *Workload) podSpec() corev1.PodSpec {
	spec := corev1.PodSpec{NodeSelector: map[string]string{}}
	if w.Selector != "" && !w.ByVolume {
		key, value, _ := strings.Cut(w.Selector, "=")
		spec.NodeSelector[key] = value
	}
	if w.Zone != "" {
		spec.NodeSelector[corev1.LabelTopologyZone] = w.Zone
	}
	return spec
}

func (b *viewBuilder) addPod(pod workload.Pod) {
	node := b.view.Nodes[pod.Node]
	node.Pods = append(node.Pods, pod)
	image := Registry + "/" + pod.Owner.Name + ":stable"
	switch {
	case !pod.Started, pod.Leaving:
	case node.Images == nil:
		node.Images = map[string]string{Registry: image}
	case node.Images[Registry] != image:
		node.Spares = map[string]string{Registry: image}
	}
	b.view.Nodes[pod.Node] = node
}

// plugins returns the devices and drivers of the machine's Node.
func (m *Machine) plugins() workload.Node {
	if !m.Cluster.Plugins {
		return workload.Node{}
	}
	node := workload.Node{Devices: map[string]int64{GPU: 0}}
	if !m.PluginsReady() {
		return node
	}
	hurt := m.Hurt()
	if hurt != SettingLosesDevice {
		node.Devices[GPU] = 2
	}
	if hurt != SettingLosesDriver {
		node.Drivers = []string{CSIDriver}
	}
	return node
}

// agentReady returns what the kubelet last reported, which is from the previous boot until it reports again.
func (m *Machine) agentReady() bool {
	if m.Node.Ready != fact.Yes || m.agentReplaced() {
		return false
	}
	return m.pluginBoot != m.Boot || m.PluginsReady() && m.Hurt() != SettingCrashesPods
}

func (m *Machine) agentPod() workload.Pod {
	pod := workload.Pod{Owner: nodeAgent, Name: "node-agent-" + m.Name, Node: m.Node.Name, Created: m.Node.created.Truncate(time.Second),
		Started: true, Ready: m.agentReady(), Leaving: m.agentLeaving(), Containers: strconv.Itoa(m.pluginBoot)}
	switch {
	case pod.Ready:
	case m.Hurt() == SettingCrashesPods:
		pod.Cause = "container agent exits with code 1 (Error)"
	default:
		pod.Cause = "container agent is not ready"
	}
	return pod
}

// Ref identifies the owner of the workload's pods.
func (w *Workload) Ref() workload.Ref {
	if w.Operator {
		return workload.Ref{Kind: OperatorKind, Name: "shop/" + w.Name}
	}
	return workload.Ref{Kind: workload.Deployment, Name: "shop/" + w.Name}
}

// node returns the name of the pod's Node, or "".
func (r replica) node() string {
	if r.on == nil || r.on.Node == nil {
		return ""
	}
	return r.on.Node.Name
}

func (w *Workload) pod(r replica) workload.Pod {
	pod := workload.Pod{Owner: w.Ref(), Name: r.name, Node: r.node(), Created: r.created.Truncate(time.Second), Ready: r.ready()}
	if pod.Node == "" {
		pod.Cause = "it cannot be scheduled"
		return pod
	}
	if r.stuck() {
		pod.Cause = startFailures[r.hurt]
		pod.Warned = true
		return pod
	}
	if r.on.now().Sub(r.scheduled) >= containerStart {
		pod.Started = true
		pod.Containers = r.name + "/" + strconv.Itoa(r.on.Node.boot)
	}
	restarts, running := r.crashLoop(r.on.now())
	pod.Crashed = w.Crashes && (restarts > 0 || running >= crashRun)
	if w.Crashes && restarts > 0 {
		pod.Restarts = restarts
		if pod.Ready {
			pod.Restarted = r.on.now().Add(-running)
			pod.LastRun = crashRun
		}
	}
	if !pod.Ready {
		pod.Cause = "container app is not ready"
	}
	return pod
}
