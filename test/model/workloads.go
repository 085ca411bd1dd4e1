package model

import (
	"slices"
	"time"
)

// Settings that leave a machine healthy, but hurt its pods. They have an effect wherever they appear in a config.
const (
	SettingCrashesPods = "soak.crashes-pods" // the node agent crashes
	SettingLosesDevice = "soak.loses-device"
	SettingLosesDriver = "soak.loses-driver"
	SettingStopsMounts = "soak.stops-mounts" // no new pod of a workload starts
	SettingFailsLate   = "soak.fails-late"   // the pods of workloads turn unready after [Cluster.LateAfter]
	SettingRejectsPods = "soak.rejects-pods" // the kubelet kills the pods of workloads, and rejects new ones
)

// Settings that leave the running pods alone, and keep new ones from a machine or from the whole cluster.
const (
	// SettingNoRoom lowers a Node's allocatable resources, so that no new pod of a workload fits there.
	SettingNoRoom = "soak.no-room"
	// FlagRefusesPods on any control plane makes the API refuse to create the pods of workloads, with Refusal.
	FlagRefusesPods = "soak-refuses-pods"
	Refusal         = `violates PodSecurity "restricted:latest"`
)

const (
	// DeadMirror is a registry mirror that does not answer. Running pods do not need it.
	DeadMirror = "https://dead-mirror.example.com"
	// FlagBreaksServices is a flag of kube-proxy with which no workload is ready, once the manifests are synced.
	FlagBreaksServices = "soak-breaks-services"
)

// Hurts lists the settings that hurt pods.
var Hurts = []string{SettingCrashesPods, SettingLosesDevice, SettingLosesDriver, SettingStopsMounts, SettingFailsLate, SettingRejectsPods}

// What [Cluster.Plugins] puts on each Node.
const (
	NodeAgent = "kube-system/node-agent"
	GPU       = "example.com/gpu"
	CSIDriver = "csi.example.com"
)

// readHurt reads what the config does to pods.
func (c *Config) readHurt() {
	c.noRoom = c.Has(SettingNoRoom)
	c.refusesPods = c.Has(FlagRefusesPods)
	c.hurt = c.readNewPods()
	if c.Provider.SysctlConfig()[Forwarding] == "0" {
		c.hurt = Forwarding
	}
	if n := slices.IndexFunc(Hurts, c.Has); n >= 0 {
		c.hurt = Hurts[n]
	} else if c.cannotPull(Registry) {
		c.hurt = DeadMirror
	}
}

// HurtBy returns the setting or mirror, or that of the image in [Cluster.HurtingImages], by which a config
// and a Talos image hurt the pods of a machine. It returns "" if they do not.
func (c *Cluster) HurtBy(config *Config, image string) string {
	if config != nil && config.hurt != "" {
		return config.hurt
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
func (m *Machine) Hurt() string { return m.hurtWith(m.Active, m.Version) }

func (m *Machine) hurtWith(config *Config, version string) string {
	if m.HurtsWith != "" && config.Has(m.HurtsWith) {
		return SettingLosesDevice
	}
	hurt := m.Cluster.HurtBy(config, version)
	if hurt == Forwarding && m.sysctlsOverwritten() {
		return ""
	}
	return hurt
}

// PluginsReady reports whether the node agent has had its time to start in this boot.
func (m *Machine) PluginsReady() bool {
	return m.Cluster.Plugins && m.RunsPods() && m.pluginBoot == m.Boot && m.now().Sub(m.pluginSince) >= podStart
}

// stepWorkloads starts the node agents, and does what autoscalers and the users of busy workloads do.
func (c *Cluster) stepWorkloads() {
	for _, m := range c.Machines {
		m.stepSysctls()
		m.stepProbes()
		if hurt := m.Hurt(); hurt != m.hurt {
			m.hurt = hurt
			m.hurtSince = c.now()
		}
		if c.Plugins && m.RunsPods() && m.pluginBoot != m.Boot && m.Node.boot == m.Boot {
			m.pluginBoot, m.pluginSince = m.Boot, c.now()
		}
	}
	for _, w := range c.Workloads {
		if w.Autoscaled && Draw(c.seed, "scale", w.Name, c.now().Unix())%45 == 0 {
			w.Scale(2 + int(Draw(c.seed, "load", w.Name, c.now().Unix())%7) - len(w.replicas))
		}
		if w.Busy && Draw(c.seed, "deploy", w.Name, c.now().Unix())%90 == 0 {
			w.Redeploy(int(Draw(c.seed, "replicas", w.Name, c.now().Unix())%5), Draw(c.seed, "fails", w.Name, c.now().Unix())%3 == 0)
		}
	}
}

// Redeploy changes the template and replaces all pods. If fails is set, the new ones never become ready.
func (w *Workload) Redeploy(replicas int, fails bool) {
	w.generation++
	w.template++
	w.Fails = fails
	w.replicas = make([]replica, replicas)
}

// Scale adds replicas, or removes them if more is negative. Like a ReplicaSet, it removes unready pods first.
func (w *Workload) Scale(more int) {
	w.generation++
	w.replicas = append(w.replicas, make([]replica, max(0, more))...)
	for range min(-more, len(w.replicas)) {
		n := slices.IndexFunc(w.replicas, func(r replica) bool { return !r.ready() })
		if n < 0 {
			n = len(w.replicas) - 1
		}
		w.replicas = slices.Delete(w.replicas, n, n+1)
	}
}

// FailWhere keeps the selected pods running but not ready, and lets the others recover.
func (w *Workload) FailWhere(fails func(replica int, on *Machine, age time.Duration) bool) {
	for n := range w.replicas {
		if r := &w.replicas[n]; r.on != nil {
			r.fails = fails(n, r.on, r.on.now().Sub(r.scheduled))
		}
	}
}

// Ready returns the number of ready replicas, and of all replicas.
func (w *Workload) Ready() (ready, all int) { return int(w.budget().Healthy), len(w.replicas) }

// Stuck reports whether a pod of a workload cannot start on the machine.
func (m *Machine) Stuck() bool {
	return slices.ContainsFunc(m.Cluster.Workloads, func(w *Workload) bool {
		return slices.ContainsFunc(w.replicas, func(r replica) bool { return r.on == m && r.stuck() })
	})
}

// refusingMachine returns a control plane that has FlagRefusesPods, or nil.
func (c *Cluster) refusingMachine() *Machine {
	for _, m := range c.Machines {
		if m.Active != nil && m.Active.refusesPods && m.ControlPlane() {
			return m
		}
	}
	return nil
}

func (m *Machine) hasRoom() bool { return m.Active == nil || !m.Active.noRoom }
