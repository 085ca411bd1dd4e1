package model

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/kube/workload"
	"ichor.maesh.dev/talos"
)

// Settings that leave the running pods alone, and harm new ones. Kubernetes's own clusterDNS, maxPods and
// scheduler profiles have their real effect too.
const (
	// SettingStopsSandboxes keeps every new pod from starting on the machine.
	SettingStopsSandboxes = "soak.stops-sandboxes"
	// SettingLosesRuntime takes Runtime from the machine.
	SettingLosesRuntime = "soak.loses-runtime"
	// FlagStopsScheduling stops a scheduler from binding pods. It shows only once every control plane has it.
	FlagStopsScheduling = "soak-stops-scheduling"
)

const (
	// WrongDNS is the hurt of a machine whose new pods get a name server that no Service has.
	WrongDNS = "wrong-dns"
	// DNSService is the address of the only Service.
	DNSService = "10.96.0.10"
	// Runtime is the runtime handler that every Node has besides its default one.
	Runtime = "runsc"
	// SandboxImage is the pause image of every machine.
	SandboxImage = "registry.k8s.io/pause:3.10.1"

	defaultScheduler = "default-scheduler"
	defaultMaxPods   = 110
	// probeLifetime is when the garbage collector deletes a probe pod.
	probeLifetime = 90 * time.Second
)

var serviceNetwork = netip.MustParsePrefix("10.96.0.0/12")

// newPodSettings is what a config offers to new pods.
type newPodSettings struct {
	maxPods    int
	schedulers []string
}

// readNewPods reads the settings, and returns their hurt or "".
func (c *Config) readNewPods() string {
	c.newPods = newPodSettings{maxPods: defaultMaxPods, schedulers: []string{defaultScheduler}}
	if scheduler := c.Provider.K8sSchedulerConfig(); scheduler != nil {
		if profiles, listed := scheduler.Config()["profiles"].([]any); listed {
			c.newPods.schedulers = nil
			for _, profile := range profiles {
				c.newPods.schedulers = append(c.newPods.schedulers, fmt.Sprint(profile.(map[string]any)["schedulerName"]))
			}
		}
	}
	if kubelet := c.Provider.K8sKubeletConfig(); kubelet != nil {
		if limit, set := kubelet.ExtraConfig()["maxPods"].(int); set {
			c.newPods.maxPods = limit
		}
		for _, server := range kubelet.ClusterDNS() {
			if address, _ := netip.ParseAddr(server); serviceNetwork.Contains(address) && server != DNSService {
				return WrongDNS
			}
		}
	}
	for _, setting := range []string{SettingStopsSandboxes, SettingLosesRuntime} {
		if c.Has(setting) {
			return setting
		}
	}
	return ""
}

// stopsNewPod reports whether the machine's hurt keeps a new pod of a workload from working.
func (m *Machine) stopsNewPod(w *Workload) bool {
	if m.hurt == SettingLosesRuntime {
		return w.Sandboxed
	}
	return startFailures[m.hurt] != ""
}

func (m *Machine) maxPods() int {
	if m.Active == nil || m.Active.Provider == nil {
		return defaultMaxPods
	}
	return m.Active.newPods.maxPods
}

func (m *Machine) podCount() (pods int) {
	if m.Cluster.Plugins {
		pods++
	}
	for _, w := range m.Cluster.Workloads {
		pods += w.count(m)
	}
	return pods
}

// schedules reports whether any control plane's scheduler binds the pods that name it.
func (c *Cluster) schedules(scheduler string) bool {
	if scheduler == "" {
		scheduler = defaultScheduler
	}
	return slices.ContainsFunc(c.Machines, func(m *Machine) bool {
		if !m.ControlPlane() || m.Active == nil {
			return false
		}
		return m.Active.Provider == nil || !m.Active.Has(FlagStopsScheduling) && slices.Contains(m.Active.newPods.schedulers, scheduler)
	})
}

// HarmsNewPods reports whether the machine's config would keep some new pod from working, although none may have tried.
func (m *Machine) HarmsNewPods() bool {
	if m.Active == nil || m.Active.Provider == nil {
		return false
	}
	if slices.Contains([]string{WrongDNS, SettingStopsSandboxes, SettingLosesRuntime}, m.Active.hurt) {
		return true
	}
	if m.maxPods() <= m.podCount() {
		return true
	}
	return m.ControlPlane() && (m.Active.Has(FlagStopsScheduling) || !slices.Contains(m.Active.newPods.schedulers, defaultScheduler))
}

// addNeeds answers Query.NewPods.
func (b *viewBuilder) addNeeds(c *Cluster) {
	b.view.Services = map[netip.Addr]bool{netip.MustParseAddr(DNSService): true}
	b.view.Runtimes = map[string]bool{}
	b.view.Schedulers = map[string]bool{defaultScheduler: true}
	for _, w := range c.Workloads {
		if w.Sandboxed {
			b.view.Runtimes[Runtime] = true
		}
		if w.Scheduler != "" {
			b.view.Schedulers[w.Scheduler] = true
		}
	}
}

// offer adds to a Node's view what it offers to new pods.
func (m *Machine) offer(node *workload.Node, withPods bool) {
	node.PodLimit = int64(m.maxPods())
	if withPods {
		node.PodCount = int64(m.podCount())
	}
	if m.Hurt() != SettingLosesRuntime {
		node.Runtimes = []string{Runtime}
	}
}

// probePod is a pod of ProbePod.
type probePod struct {
	created          time.Time
	started, deleted bool
}

// Probes returns how many probe pods were created on the Node, and how many of them still exist.
func (m *Machine) Probes() (created, existing int) {
	if m.Node == nil {
		return 0, 0
	}
	for _, pod := range m.Node.probes {
		if !pod.deleted && m.now().Sub(pod.created) < probeLifetime {
			existing++
		}
	}
	return len(m.Node.probes), existing
}

// stepProbes starts the probe pods that can start, whether or not their creator still watches.
func (m *Machine) stepProbes() {
	if m.Node == nil {
		return
	}
	for _, pod := range m.Node.probes {
		age := m.now().Sub(pod.created)
		waits := !pod.started && !pod.deleted && age < probeLifetime
		if waits && age >= containerStart && m.whyNoProbe() == nil {
			pod.started = true
			m.startSandbox()
		}
	}
}

func (m *Machine) whyNoProbe() error {
	switch {
	case !m.Cluster.schedules(defaultScheduler):
		return errors.New("no scheduler has taken it")
	case !m.RunsPods():
		return errors.New("it is pending")
	case m.hurt == SettingStopsSandboxes:
		return errors.New(startFailures[SettingStopsSandboxes])
	}
	return nil
}

// ProbePod answers as [kube.Client.ProbePod] does. The pod meets every Pod Security Standard, and has no volume.
func (k Kubernetes) ProbePod(ctx context.Context, node, image string) error {
	var m *Machine
	pod := &probePod{}
	err := k.whileUnavailable(ctx, "CreateProbe", func() error {
		m = k.Cluster.find(func(m *Machine) bool { return m.Node != nil && m.Node.Name == node })
		switch {
		case m == nil:
			return kube.ErrNotFound
		case k.Cluster.ReadOnly():
			return unavailable("etcdserver: mvcc: database space exceeded")
		case m.podCount() >= m.maxPods():
			return &kube.ProbeSkippedError{Why: fmt.Sprintf("the Node is at its limit of %d pods", m.maxPods())}
		}
		pod.created = m.now()
		m.Node.probes = append(m.Node.probes, pod)
		return nil
	})
	if err != nil {
		return err
	}
	err = k.awaitProbe(ctx, m, pod)
	// The garbage collector deletes what this call does not.
	_ = k.call(context.WithoutCancel(ctx), "DeleteProbe", func() error {
		pod.deleted = true
		return nil
	})
	return err
}

const probePoll = 500 * time.Millisecond

func (k Kubernetes) whileUnavailable(ctx context.Context, what string, do func() error) error {
	for {
		err := k.call(ctx, what, do)
		if !errors.Is(err, kube.ErrUnavailable) {
			return err
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(probePoll):
		}
	}
}

func (k Kubernetes) awaitProbe(ctx context.Context, m *Machine, pod *probePod) error {
	for {
		k.Cluster.Lock()
		started, why := pod.started, m.whyNoProbe()
		k.Cluster.Unlock()
		if started {
			return k.whileUnavailable(ctx, "ReadProbe", func() error { return nil })
		}
		select {
		case <-ctx.Done():
			if why != nil {
				return why
			}
			return ctx.Err()
		case <-time.After(probePoll):
		}
	}
}

// SandboxImage answers as [talos.Session.SandboxImage] does.
func (c Client) SandboxImage(ctx context.Context, target talos.Target) (image string, err error) {
	err = c.connect(ctx, target, "SandboxImage", 15*time.Second, func(m *Machine) error {
		if !m.Answers() {
			return ErrNoAnswer
		}
		image = SandboxImage
		return nil
	})
	return image, err
}
