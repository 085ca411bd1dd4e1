package model

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/talos"
)

func factOf(yes bool) fact.Fact {
	if yes {
		return fact.Yes
	}
	return fact.No
}

// Observe returns what the Talos client would read from the machine.
func (m *Machine) Observe() talos.Observation { return m.observe(true) }

func (m *Machine) observe(discovery bool) talos.Observation {
	if !m.Answers() {
		return talos.Observation{At: m.now(), Problem: "connection refused"}
	}
	o := talos.Observation{At: m.now(), UUID: m.UUID, Stage: m.Stage, Hostname: m.Hostname, Addresses: m.reportedAddresses(),
		AddressLinks: m.addressLinks(), TalosVersion: m.Version, Disks: m.disks()}
	if m.Preinstalled || m.Configured() {
		o.SystemDisk = &o.Disks[0]
	}
	if m.Stage == StageMaintenance {
		o.Mode, o.Fingerprint, o.Ready = talos.ModeMaintenance, m.Fingerprint(), true
		o.Preinstalled, o.Links = factOf(m.Preinstalled), m.inventory()
		o.Installation = m.bootImage()
		return o
	}
	if m.installing != nil {
		return m.observeInstall(o)
	}
	o.Mode, o.BootID, o.MachineType = talos.ModeConfigured, m.BootID(), string(m.Role)
	o.BootedAt = m.Boots[o.BootID]
	o.Active, o.ActiveDigest = m.Active.Provider, m.Active.Digest
	if m.PersistentShown || m.Cluster.scripted {
		o.Persistent, o.PersistentDigest = m.Persistent.Provider, m.Persistent.Digest
	}
	if o.EphemeralMounted = factOf(m.mounted()); discovery {
		o.Discovery = m.Cluster.discovery()
	}
	o.Services, o.Installation, o.Keys = m.services(), m.installation(), m.observeKeys()
	o.Kernel = m.kernel()
	o.BootEntries = m.observeEntries()
	o.KubeletImage, o.ProxyImage = m.Active.Images.Kubelet, m.Active.Images.Proxy
	if m.Node != nil && (m.Cluster.scripted || m.Cluster.Served()) {
		o.NodeReady, o.Unschedulable = factOf(m.Stage == StageRunning && (m.Cluster.scripted || m.Node.Ready == fact.Yes)), factOf(m.Node.Unschedulable)
		o.CordonedBy = m.Node.CordonedBy
	}
	if n := m.Node; n != nil && m.cutOff() && !m.Cluster.scripted {
		// Talos keeps what it last saw in this boot.
		o.NodeReady = factOf(m.Stage == StageRunning && n.boot == m.Boot && n.reported == fact.Yes)
	}
	if o.Volumes = m.volumes(); m.Cluster.holderOf(m.servedVIP()) == m {
		o.Addresses = append(o.Addresses, m.Active.vip)
	}
	if m.ControlPlane() {
		o.Etcd = m.observeEtcd()
		o.EtcdOutdated = m.EtcdRestartsWith(m.Active)
		m.observeAPIServer(&o)
		o.Manifests = m.manifestDigests()
	}
	m.observeServingCertificate(&o)
	o.Ready = m.Stage == StageRunning && (!m.ControlPlane() || o.Etcd.ServiceHealthy == fact.Yes)
	if !o.Ready && !m.Cluster.scripted {
		o.Unmet = []string{"services: not all are healthy"}
	}
	if m.Unmet != "" {
		o.Ready, o.Unmet = false, append(o.Unmet, m.Unmet)
	}
	return o
}

func (c *Cluster) discovery() []talos.DiscoveredMember {
	found := make([]talos.DiscoveredMember, 0, len(c.Machines))
	for _, m := range c.Machines {
		if m.Configured() && (m.Powered || !m.elapsed("discovery", m.offSince, 30*time.Minute)) {
			found = append(found, talos.DiscoveredMember{Name: m.Hostname, Addresses: m.addresses(), MachineType: string(m.Role)})
		}
	}
	return found
}

func (m *Machine) services() (services []talos.Service) {
	if m.GoingDown() {
		return nil
	}
	running := func(id string, healthy bool, started time.Time) {
		services = append(services, talos.Service{ID: id, State: "Running", Healthy: factOf(healthy), Started: started.Add(m.ClockOffset)})
	}
	if !m.Cluster.scripted {
		running("cri", true, m.Since)
	}
	for _, id := range slices.Sorted(maps.Keys(m.ExtraServices)) {
		running(id, true, m.ExtraServices[id])
	}
	if m.Stage == StageBooting && m.extensionWaits() {
		services = append(services, talos.Service{ID: "ext-qemu-guest-agent", State: "Waiting",
			Message: `Waiting for file "/dev/virtio-ports/org.qemu.guest_agent.0" to exist`})
	}
	if !m.KubeletStarted.IsZero() {
		running("kubelet", m.elapsed("kubelet health", m.KubeletStarted, 5*time.Second) && !m.kubeletBroken() && m.Hung != "kubelet" &&
			m.Cluster.imageFault(m.Active.Images.Kubelet) != ImageNeverReady, m.KubeletStarted)
	}
	if m.Service != "" {
		services = append(services, talos.Service{ID: "etcd", State: m.Service, Message: m.ServiceMessage, Changed: m.ServiceChanged, Started: m.etcdStarted(), Loaded: m.serviceLoaded})
	}
	return services
}

func (m *Machine) observeEtcd() talos.EtcdObservation {
	e := talos.EtcdObservation{Service: m.Service, ServiceMessage: m.ServiceMessage, MembersProblem: "its etcd doesn't run"}
	if m.Service == "Preparing" {
		e.JoinAddresses = m.knownControlPlanes()
	}
	if !m.mounted() || m.DataUnreadable {
		return e
	}
	if e.Data = factOf(m.Etcd != nil); m.Etcd == nil {
		return e
	}
	if e.ServiceHealthy = fact.No; m.Service != "Running" {
		return e
	}
	if e.MembersProblem = "deadline exceeded"; !m.Etcd.Has(m.Member) || m.Hung == "etcd" {
		return e
	}
	if e.MemberID, e.Learner = m.Member, m.Learner; m.Learner {
		e.MembersProblem = "rpc not supported for learner"
		return e
	}
	if !m.Etcd.QuorumFor(m) {
		return e
	}
	e.ServiceHealthy, e.Leader = fact.Yes, m.Etcd.Leader
	e.DBSize, e.DBSizeInUse = m.DBSize()
	e.Version, e.StorageVersion = m.EtcdVersion(), cmp.Or(m.Etcd.Storage, "v3.6")+".0"
	e.Members, e.MembersProblem = slices.Clone(m.Etcd.Members), ""
	for _, alarm := range m.Etcd.Alarms {
		e.Errors, e.Alarms = append(e.Errors, fmt.Sprintf("memberID:%d alarm:%s", alarm.Member, alarm.Kind)), append(e.Alarms, alarm)
	}
	return e
}
