// Package model is an in-memory Talos cluster: machines, etcd and the parts of Kubernetes that Ichor
// uses. It imports neither reconcile nor recovery, so that their own tests can use it.
//
// A [Cluster] changes only in [Cluster.Tick], through a [Client], or when a test sets its fields.
// Clients take the cluster's lock. Other callers must hold it while clients run concurrently.
package model

import (
	"slices"
	"sync"
	"time"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/schema"
)

// Cluster is a set of machines with their etcd and Kubernetes.
type Cluster struct {
	sync.Locker
	Name     string
	Machines []*Machine
	// Etcds lists every etcd cluster that was bootstrapped or recovered, oldest first.
	Etcds  []*Etcd
	NextID uint64
	// KubernetesDown is the error that the Kubernetes API returns, or "".
	KubernetesDown string
	// DeadEndpoint is a host at which nothing serves the API.
	DeadEndpoint string
	// EndpointNames are DNS names, with the addresses that they resolve to.
	EndpointNames map[string]string
	// KubeletChecks counts the requests that API servers have forwarded to kubelets.
	KubeletChecks int
	// InstallCNIAfter is how long the API must have served before a cluster without Flannel has a CNI.
	InstallCNIAfter time.Duration
	firstServed     time.Time
	// vipQueue is the election for the virtual IP, and vips has every address that it was for.
	vipQueue []candidate
	vips     []string
	// Synced has the spec of each object that a manifest sync applied. Syncs counts the syncs.
	Synced map[string]string
	Syncs  int
	// Deleted are objects that Talos has in its inventory, and therefore does not create again.
	Deleted    map[string]bool
	DaemonSets DaemonSets
	Addons     Addons
	// PodsRestartedFor lists the Kubernetes CAs that the system pods were restarted for.
	PodsRestartedFor []string
	// RolloutStuck names a system workload that cannot restart. ApproverDown stops the approval of
	// kubelet serving certificates.
	RolloutStuck string
	ApproverDown bool
	pods         podTrust
	Storage      Storage
	Workloads    []*Workload
	// Plugins gives every Node a DaemonSet's pod, two GPUs and a CSI driver, and lets the controller managers elect a leader.
	Plugins  bool
	election election
	// Releases counts the releases of the controller manager's lease, and WorkloadReads the calls of Workloads.
	Releases, WorkloadReads int
	// WorkloadsDown is the error of every call of Workloads, or "".
	WorkloadsDown string
	// HurtingImages maps Talos versions and Kubernetes images to one of Hurts, or to FlagStopsManager.
	HurtingImages map[string]string
	// LateAfter is how long pods survive SettingFailsLate.
	LateAfter time.Duration
	// Journal lists the mutating calls that succeeded.
	Journal []Call

	now      func() time.Time
	seed     uint64
	scripted bool

	// Images lists the faulty images.
	Images map[string]ImageFault
	// RegistryDown makes every registry refuse connections. The machines keep the images that they have.
	RegistryDown bool
	// Offline drops the connections to registries. The machines get their images from a cache.
	Offline bool
	// TimeRateLimit makes the time servers ignore a query that follows another one sooner.
	TimeRateLimit time.Duration
	// TimeQueriesToLose is how many of the next queries get no answer.
	TimeQueriesToLose int
	// RefusesTimeChecks denies those queries to every role.
	RefusesTimeChecks bool
	// Slowdown multiplies the time that machines need for their work, if it is above 1.
	Slowdown int

	// Schematics has the contents that machines report, by ID.
	Schematics map[string]Schematic
	// OtherNodes are Nodes that no machine updates.
	OtherNodes []kube.Node
	// agentUpdate is the latest replacement of a pod of the node agent.
	agentUpdate agentUpdate
}

// New returns a cluster that runs at the pace of Talos, with delays derived from the seed.
// Use it under testing/synctest and tick it every second.
func New(name string, seed uint64) *Cluster {
	return &Cluster{Locker: &sync.Mutex{}, Name: name, NextID: 0x100, Images: map[string]ImageFault{}, HurtingImages: map[string]string{},
		LateAfter: 40 * time.Second, now: time.Now, seed: seed}
}

// NewScripted returns a cluster for tests that step their own clock. Delays default to zero, calls
// time out without blocking, and configs are opaque. The test registers the Nodes, places the pods
// and chooses the etcd leader.
func NewScripted(name string, now func() time.Time) *Cluster {
	c := New(name, 0)
	c.now, c.scripted = now, true
	return c
}

// Add adds a machine in maintenance mode.
func (c *Cluster) Add(name string, role schema.Role, ip, uuid string) *Machine {
	m := &Machine{Cluster: c, Name: name, Hostname: name, IP: ip, UUID: uuid, Role: role, Powered: true,
		Stage: StageMaintenance, Boot: 1, Version: "v1.13.6",
		Delays: map[string]time.Duration{}, Boots: map[string]time.Time{}, ExtraServices: map[string]time.Time{}}
	c.Machines = append(c.Machines, m)
	return m
}

// Machine returns the named machine, or nil.
func (c *Cluster) Machine(name string) *Machine {
	return c.find(func(m *Machine) bool { return m.Name == name })
}

// MachineWithUUID returns the machine with that UUID, or nil.
func (c *Cluster) MachineWithUUID(uuid string) *Machine {
	return c.find(func(m *Machine) bool { return m.UUID == uuid })
}

func (c *Cluster) find(match func(*Machine) bool) *Machine {
	if n := slices.IndexFunc(c.Machines, match); n >= 0 {
		return c.Machines[n]
	}
	return nil
}

// Tick makes the transitions that are due.
func (c *Cluster) Tick() {
	for _, m := range c.Machines {
		m.advance()
	}
	if !c.scripted {
		for _, e := range c.Etcds {
			e.elect(c)
			e.raiseStorage(c)
		}
	}
	for _, e := range c.Etcds {
		e.checkQuota(c)
	}
	for _, m := range c.Machines {
		m.stepBoot()
		m.stepEtcdProcess()
		m.stepKubelet()
		m.askTrustd()
		m.StepAPIServer(c.now())
		m.trackFirstServer()
	}
	c.stepTrust()
	c.electVIP()
	c.Heartbeats()
	c.electManager()
	c.stepWorkloads()
	c.schedule()
	c.Storage.tick(c)
}
