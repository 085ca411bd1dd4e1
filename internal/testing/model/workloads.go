package model

import (
	"context"
	"fmt"
	"slices"
	"time"

	"ichor.maesh.dev/internal/workload"
	"ichor.maesh.dev/kube"
)

// Settings that leave a machine healthy, but hurt its pods. They have an effect wherever they appear in a config.
const (
	SettingCrashesPods = "soak.crashes-pods" // the node agent crashes
	SettingLosesDevice = "soak.loses-device"
	SettingLosesDriver = "soak.loses-driver"
	SettingStopsMounts = "soak.stops-mounts" // no new pod of a workload starts
)

// Hurts lists those settings.
var Hurts = []string{SettingCrashesPods, SettingLosesDevice, SettingLosesDriver, SettingStopsMounts}

// What [Cluster.Plugins] puts on each Node.
const (
	NodeAgent = "kube-system/node-agent"
	GPU       = "example.com/gpu"
	CSIDriver = "csi.example.com"
)

// HurtBy returns the setting, or that of the image in [Cluster.HurtingImages], by which a config
// and a Talos image hurt the pods of a machine. It returns "" if they do not.
func (c *Cluster) HurtBy(config *Config, image string) string {
	if n := slices.IndexFunc(Hurts, config.Has); n >= 0 {
		return Hurts[n]
	}
	if config != nil && c.HurtingImages[config.Images.Kubelet] != "" {
		return c.HurtingImages[config.Images.Kubelet]
	}
	if hurt := c.HurtingImages[image]; hurt != FlagStopsManager {
		return hurt
	}
	return ""
}

// Hurt is HurtBy for what the machine runs.
func (m *Machine) Hurt() string {
	if m.HurtsWith != "" && m.Active.Has(m.HurtsWith) {
		return SettingLosesDevice
	}
	return m.Cluster.HurtBy(m.Active, m.Version)
}

// PluginsReady reports whether the node agent has had its time to start in this boot.
func (m *Machine) PluginsReady() bool {
	return m.Cluster.Plugins && m.RunsPods() && m.pluginBoot == m.Boot && m.now().Sub(m.pluginSince) >= podStart
}

// stepWorkloads starts the node agents, and does what the users of busy workloads do.
func (c *Cluster) stepWorkloads() {
	for _, m := range c.Machines {
		if c.Plugins && m.RunsPods() && m.pluginBoot != m.Boot && m.Node.boot == m.Boot {
			m.pluginBoot, m.pluginSince = m.Boot, c.now()
		}
	}
	for _, w := range c.Workloads {
		if w.Busy && Draw(c.seed, "deploy", w.Name, c.now().Unix())%90 == 0 {
			w.Redeploy(int(Draw(c.seed, "replicas", w.Name, c.now().Unix())%5), Draw(c.seed, "fails", w.Name, c.now().Unix())%3 == 0)
		}
	}
}

// Redeploy replaces all pods. If fails is set, the new ones never become ready.
func (w *Workload) Redeploy(replicas int, fails bool) {
	w.generation, w.Fails, w.replicas = w.generation+1, fails, make([]replica, replicas)
}

// Workloads answers as [kube.Client.Workloads] does.
func (k Kubernetes) Workloads(ctx context.Context, q workload.Query) (view workload.View, err error) {
	err = k.call(ctx, "Workloads", func() error {
		if k.Cluster.WorkloadReads++; k.Cluster.WorkloadsDown != "" {
			return unavailable(k.Cluster.WorkloadsDown)
		}
		view = workload.View{Nodes: map[string]workload.Node{}, Owners: map[workload.Ref]workload.Owner{}}
		for _, m := range k.Cluster.Machines {
			if m.Node != nil && slices.Contains(q.Nodes, m.Node.Name) {
				view.Nodes[m.Node.Name] = m.plugins()
			}
		}
		if k.Cluster.Plugins {
			view.Owners[workload.Ref{Kind: workload.DaemonSet, Name: NodeAgent}] = workload.Owner{Generation: 1}
		}
		if lease := k.Cluster.election.Lease; q.Manager && !lease.Renewed.IsZero() {
			view.Manager = &lease
		}
		for _, w := range k.Cluster.Workloads {
			w.show(view)
		}
		return nil
	})
	return view, err
}

// plugins returns what the kubelet last reported, which is from the previous boot until it reports again.
func (m *Machine) plugins() workload.Node {
	if !m.Cluster.Plugins {
		return workload.Node{}
	}
	ready, hurt := m.PluginsReady(), m.Hurt()
	pod := workload.Pod{Owner: workload.Ref{Kind: workload.DaemonSet, Name: NodeAgent}, Name: "node-agent-" + m.Name, Node: m.Node.Name, Started: true,
		Ready: m.Node.Ready == kube.Yes && (ready && hurt != SettingCrashesPods || m.pluginBoot != m.Boot), Containers: fmt.Sprint(m.pluginBoot), Cause: "container agent is not ready"}
	if hurt == SettingCrashesPods {
		pod.Cause = "container agent exits with code 1 (Error)"
	}
	node := workload.Node{Devices: map[string]int64{GPU: 0}, Pods: []workload.Pod{pod}}
	if ready && hurt != SettingLosesDevice {
		node.Devices[GPU] = 2
	}
	if ready && hurt != SettingLosesDriver {
		node.Drivers = []string{CSIDriver}
	}
	return node
}

func (w *Workload) show(view workload.View) {
	ref, owner := workload.Ref{Kind: workload.Deployment, Name: "shop/" + w.Name}, workload.Owner{Generation: w.generation + 1}
	for n, r := range w.replicas {
		pod := workload.Pod{Owner: ref, Name: fmt.Sprint(w.Name, "-", n), Created: r.created.Truncate(time.Second), Ready: r.ready(), Cause: "it cannot be scheduled"}
		if r.on != nil && r.on.Node != nil {
			pod.Node, pod.Started, pod.Cause = r.on.Node.Name, !r.stuck && r.on.now().Sub(r.scheduled) >= containerStart, "container app is not ready"
		}
		if r.stuck {
			pod.Cause = "container app waits in ContainerCreating: MountVolume.MountDevice failed"
		}
		if node, asked := view.Nodes[pod.Node]; asked {
			node.Pods = append(node.Pods, pod)
			view.Nodes[pod.Node] = node
		}
		if !pod.Ready {
			owner.Missing, owner.Unready = owner.Missing+1, append(owner.Unready, pod)
		}
	}
	view.Owners[ref] = owner
}

// Stuck reports whether a pod of a workload cannot start on the machine.
func (m *Machine) Stuck() bool {
	return slices.ContainsFunc(m.Cluster.Workloads, func(w *Workload) bool {
		return slices.ContainsFunc(w.replicas, func(r replica) bool { return r.on == m && r.stuck })
	})
}
