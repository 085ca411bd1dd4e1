package model

import (
	"slices"
	"time"

	"ichor.maesh.dev/kube"
)

// Baseline is what the machines ran before a change, and what worked then.
type Baseline struct {
	machines       map[*Machine]machineBaseline
	workloads      map[*Workload]workloadBaseline
	servicesBroken bool
	podsRefused    bool
}

type machineBaseline struct {
	config       *Config
	version      string
	node         kube.Node
	pluginsReady bool
}

type workloadBaseline struct {
	template int64
	ready    int
}

// Casualty is a workload, device or driver that a change keeps down.
type Casualty struct {
	// Name is as in spec.rollout.workloads.ignore.
	Name    string
	Machine *Machine
	Cause   string
}

// pluginHurtBy names what each setting takes from a Node.
var pluginHurtBy = map[string]string{SettingCrashesPods: NodeAgent, SettingLosesDevice: GPU, SettingLosesDriver: CSIDriver}

// noticeable is the age from which a pod that cannot start differs from one that is starting.
const noticeable = podStart + 5*time.Second

// Baseline records the present, for [Cluster.DamageSince].
func (c *Cluster) Baseline() Baseline {
	b := Baseline{machines: map[*Machine]machineBaseline{}, workloads: map[*Workload]workloadBaseline{}, servicesBroken: c.servicesBroken()}
	b.podsRefused = c.refusingMachine() != nil
	for _, m := range c.Machines {
		if m.Node != nil {
			b.machines[m] = machineBaseline{config: m.Active, version: m.Version, node: m.Node.Node, pluginsReady: m.PluginsReady()}
		}
	}
	for _, w := range c.Workloads {
		ready, _ := w.Ready()
		b.workloads[w] = workloadBaseline{template: w.template, ready: ready}
	}
	return b
}

// DamageSince returns what worked at the baseline, and is down because a config, version, label, taint or manifest
// has changed since. It includes the pods that SettingFailsLate is about to take down.
func (c *Cluster) DamageSince(b Baseline) (damage []Casualty) {
	for _, m := range c.Machines {
		hurt := b.newHurt(m)
		if name := pluginHurtBy[hurt]; name != "" && b.machines[m].pluginsReady {
			damage = append(damage, Casualty{name, m, hurt})
		}
	}
	for _, w := range c.Workloads {
		before := b.workloads[w]
		if w.template != before.template { // These pods have never worked without the change.
			continue
		}
		var lost []Casualty
		for _, r := range w.replicas {
			if m, cause := b.blame(c, w, r); cause != "" {
				lost = append(lost, Casualty{w.Ref().Name, m, cause})
			}
		}
		if len(w.replicas)-len(lost) < before.ready {
			damage = append(damage, lost...)
		}
	}
	return damage
}

// KeepsPodsOut reports whether a config keeps a pod from being created, or from finding room.
func (c *Cluster) KeepsPodsOut() bool {
	return slices.ContainsFunc(c.Workloads, func(w *Workload) bool {
		uncreated := slices.ContainsFunc(w.replicas, func(r replica) bool { return r.name == "" })
		if uncreated && c.refusingMachine() != nil {
			return true
		}
		full := slices.ContainsFunc(c.Machines, func(m *Machine) bool { return w.placedOn(m) && !m.hasRoom() })
		return full && w.Pending() && !slices.ContainsFunc(c.Machines, w.Fits)
	})
}

// newHurt returns the hurt that a machine did not have at the baseline, or "".
func (b Baseline) newHurt(m *Machine) string {
	before, known := b.machines[m]
	if !known || m.Node == nil || m.Hurt() == m.hurtWith(before.config, before.version) {
		return ""
	}
	return m.Hurt()
}

// blame returns the machine whose change keeps a pod down, and the cause. The cause is "" if no change does.
func (b Baseline) blame(c *Cluster, w *Workload, r replica) (*Machine, string) {
	if m := c.refusingMachine(); m != nil && r.name == "" && !b.podsRefused {
		return m, FlagRefusesPods
	}
	if r.on == nil {
		return b.blameScheduling(c, w)
	}
	hurt := b.newHurt(r.on)
	switch {
	case r.hurt == FlagBreaksServices && !b.servicesBroken:
		return r.on, r.hurt
	case r.hurt == SettingStopsWorkload, r.hurt == SettingCrashesWorkload:
		return r.on, r.hurt
	case hurt == SettingFailsLate:
		return r.on, hurt
	case hurt == SettingRejectsPods && r.rejections > stubbornTries+len(c.Machines): // It has tried every Node.
		return r.on, hurt
	case hurt == r.hurt && c.now().Sub(r.created) >= noticeable:
		return r.on, hurt
	}
	return nil, ""
}

func (b Baseline) blameScheduling(c *Cluster, w *Workload) (*Machine, string) {
	if slices.ContainsFunc(c.Machines, w.Fits) {
		return nil, ""
	}
	for _, m := range c.Machines {
		before, known := b.machines[m]
		if !known || m.Node == nil || before.config == nil {
			continue
		}
		if w.placedOn(m) && w.accepts(&before.node) && !before.config.noRoom {
			return m, "its labels, taints or capacity"
		}
	}
	return nil, ""
}
