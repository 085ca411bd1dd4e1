package model

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/secretbundle"
)

// Node is a machine's Kubernetes Node.
type Node struct {
	kube.Node
	// Pods counts the pods that a drain must evict. Held is why they cannot be evicted, or "".
	Pods int
	Held string
	// BarePod names a pod without a controller, and Attached a volume that never detaches. Both may be "".
	BarePod, Attached string
	// Cordons counts how often it was cordoned, and Previews the dry runs of its drain.
	Cordons, Previews int
	// NotReady is a problem that the kubelet reports. Silent stops its heartbeats.
	NotReady string
	Silent   bool

	created time.Time
	// labels are the entries of Metadata that came from the config.
	labels []string
	boot   int // the boot that BootID was computed for
	// reported is what the kubelet last wrote.
	reported fact.Fact
	probes   []*probePod
	// overwritten is Machine.sysctlsWritten as of the last start of a pod. configSeen is the config of the last tick.
	overwritten string
	configSeen  *Config
}

// Served reports whether the Kubernetes API answers.
func (c *Cluster) Served() bool {
	return c.KubernetesDown == "" && (c.scripted || c.find(func(m *Machine) bool { return m.Serves() && !m.Partitioned }) != nil)
}

// Register creates the machine's Node.
func (m *Machine) Register() *Node {
	uid := "uid-" + m.Name
	if m.registrations++; m.registrations > 1 && !m.Cluster.scripted {
		uid += fmt.Sprint("-", m.registrations)
	}
	m.Node = &Node{created: m.now(), Node: kube.Node{Name: m.Hostname, UID: uid, SystemUUID: m.UUID,
		Ready: fact.Yes, ControlPlane: m.ControlPlane(), Addresses: []string{m.nodeIP()}, KubeletVersion: "v1.36.2"}}
	if m.Active != nil {
		m.Node.Taints, m.Node.Metadata = m.Active.taints, m.Active.taints
	}
	return m.Node
}

// DeleteNode deletes the machine's Node. A kubelet registers only once, so one that has registered
// stays without a Node until it restarts.
func (m *Machine) DeleteNode() {
	if m.Node != nil && m.Node.boot == m.Boot {
		m.spentKubelet = m.KubeletStarted
	}
	m.Node = nil
}

// AwaitsKubeletRestart reports whether the machine has lost its Node since its kubelet started.
func (m *Machine) AwaitsKubeletRestart() bool {
	return m.Node == nil && !m.spentKubelet.IsZero() && m.KubeletStarted.Equal(m.spentKubelet)
}

// forgetObjects drops the Nodes and add-ons of an earlier etcd.
func (c *Cluster) forgetObjects() {
	c.OtherNodes, c.Addons.Created = nil, nil
	for _, m := range c.Machines {
		m.DeleteNode()
	}
}

// Heartbeats updates the Nodes of running kubelets and expires the others.
func (c *Cluster) Heartbeats() {
	if !c.Served() || c.ReadOnly() {
		return
	}
	if c.firstServed.IsZero() {
		c.firstServed = c.now()
	}
	for _, m := range c.Machines {
		running := m.Powered && m.Stage == StageRunning && !m.cutOff() && m.Hung != "kubelet" &&
			!m.KubeletStarted.IsZero() && m.elapsed(DelayHeartbeat, m.KubeletStarted, 8*time.Second) && m.kubeletAuthenticated()
		registers := m.Node == nil && !m.KubeletStarted.Equal(m.spentKubelet)
		if running && registers && !c.scripted {
			m.Register()
		}
		switch n := m.Node; {
		case n == nil:
		case running && !n.Silent:
			m.heartbeat()
		case m.elapsed(DelayNodeTimeout, n.Heartbeat.Add(-m.ClockOffset), 41*time.Second):
			n.Ready, n.ReadyReason = fact.Unknown, "NodeStatusUnknown: Kubelet stopped posting node status."
		}
	}
}

// leasePeriod is how often a kubelet renews its lease.
const leasePeriod = 10 * time.Second

func (m *Machine) heartbeat() {
	n := m.Node
	if n.boot != m.Boot {
		n.boot, n.BootID = m.Boot, m.BootID()
	}
	if now := m.now().Add(m.ClockOffset); m.Cluster.scripted || now.Sub(n.Heartbeat).Abs() >= leasePeriod {
		n.Heartbeat = now
	}
	n.Ready, n.ReadyReason = fact.Yes, n.NotReady
	if c := m.Cluster; c.Addons.lacksCNI() || c.InstallCNIAfter > 0 && c.now().Sub(c.firstServed) < c.InstallCNIAfter {
		n.ReadyReason = "KubeletNotReady: cni plugin not initialized"
	}
	if image := m.Active.Images.Kubelet; !strings.HasSuffix(image, n.KubeletVersion) && image != "" {
		n.KubeletVersion = imagename.ReleaseOf(image)
	}
	if n.ReadyReason != "" {
		n.Ready = fact.No
	}
	n.reported = n.Ready
	n.applyLabels(m.Active.labels)
	if !m.Cluster.scripted && !n.Unschedulable && n.Pods < 2 && Draw(m.Cluster.seed, "pods", m.UUID, m.now().Unix())%20 == 0 {
		n.Pods++
	}
}

// Kubernetes is a Client's access to the Kubernetes API. Its methods are those of kube.Client.
type Kubernetes struct {
	Client
	// Servers are the addresses that it may use. Only a sole one is modelled.
	Servers []string
}

func (k Kubernetes) call(ctx context.Context, what string, do func() error) error {
	return k.request(ctx, nil, what, time.Minute, func() error {
		if !k.Cluster.Served() {
			return unavailable(cmp.Or(k.Cluster.KubernetesDown, "no API server is ready"))
		}
		if len(k.Servers) == 1 {
			if err := k.Cluster.dialEndpoint(k.Servers[0]); err != nil {
				return err
			}
		}
		if k.Bundle != nil && k.Cluster.find(func(m *Machine) bool { return m.Serves() && k.reaches(secretbundle.AuthorityKubernetes, m.API.CAs) }) == nil {
			return unavailable(errUnknownAuthority.Error())
		}
		return do()
	})
}

// unavailable is a kube.ErrUnavailable with its own message.
type unavailable string

func (e unavailable) Error() string { return string(e) }
func (e unavailable) Unwrap() error { return kube.ErrUnavailable }

func (k Kubernetes) Nodes(ctx context.Context) (nodes []kube.Node, err error) {
	err = k.call(ctx, "Nodes", func() error {
		for _, m := range k.Cluster.Machines {
			if seen := k.view(m); seen.Node != nil {
				nodes = append(nodes, seen.Node.Node)
			}
		}
		nodes = append(nodes, k.Cluster.OtherNodes...)
		return nil
	})
	return nodes, err
}

func (k Kubernetes) Revision(ctx context.Context) (revision int64, err error) {
	err = k.call(ctx, "Revision", func() error {
		for _, e := range k.Cluster.Etcds {
			if e.Quorum(k.Cluster) {
				revision = max(grownRevision, e.Revision)
			}
		}
		return nil
	})
	return revision, err
}

// change applies an effect to the Node with the given UID.
func (k Kubernetes) change(ctx context.Context, method, action string, node kube.Node, effect func(*Machine) error) error {
	call := Call{Method: method, Action: action, Note: node.Name}
	return k.around(ctx, nil, call, func(ctx context.Context) error {
		return k.call(ctx, method, func() (err error) {
			other := xslices.Find(k.Cluster.OtherNodes, func(n kube.Node) bool { return n.UID == node.UID })
			if other != nil && action == "uncordon" {
				other.Unschedulable = false
				other.CordonedBy = ""
				return nil
			}
			call.Machine = k.Cluster.find(func(m *Machine) bool { return m.Node != nil && m.Node.UID == node.UID })
			if call.Machine == nil {
				return fmt.Errorf("%s %s: %w", action, node.Name, kube.ErrChanged)
			}
			if k.Cluster.ReadOnly() && method != "DeleteNode" { // A full etcd still deletes.
				return errors.New("etcdserver: mvcc: database space exceeded")
			}
			if f := call.Machine.fault(method, Fail); f != nil {
				return errors.New(f.Text)
			}
			k.accept(call, func() { err = effect(call.Machine) })
			return err
		})
	})
}

func (k Kubernetes) Cordon(ctx context.Context, node kube.Node, owner string) error {
	return k.change(ctx, "Cordon", "cordon", node, func(m *Machine) error {
		if m.Node.Unschedulable && m.Node.CordonedBy != owner {
			return &kube.CordonedError{Node: node.Name, By: m.Node.CordonedBy}
		}
		m.Node.Unschedulable, m.Node.CordonedBy = true, owner
		m.Node.Cordons++
		return nil
	})
}

func (k Kubernetes) Uncordon(ctx context.Context, node kube.Node, owner string) (done bool, err error) {
	err = k.change(ctx, "Uncordon", "uncordon", node, func(m *Machine) error {
		if m.Node.CordonedBy == owner {
			done, m.Node.Unschedulable, m.Node.CordonedBy = m.Node.Unschedulable, false, ""
		}
		return nil
	})
	return done, err
}

// Evict evicts one of [Node.Pods] per call, and the pods of workloads as their budgets allow.
func (k Kubernetes) Evict(ctx context.Context, node kube.Node, options kube.EvictOptions) (drain kube.Drain, err error) {
	err = k.change(ctx, "Evict", "evict", node, func(m *Machine) error {
		n := m.Node
		if !n.Unschedulable {
			drain.Blocked = []string{node.Name + " isn't cordoned"}
			return nil
		}
		drain.Blocked = n.blocked(options.Force)
		if len(drain.Blocked) > 0 {
			return nil
		}
		n.BarePod = ""
		if n.Pods > 0 && n.Held != "" {
			drain.Left = []kube.Pod{n.heldPod()}
		} else if n.Pods > 0 {
			drain.Left = []kube.Pod{{Namespace: "shop", Name: "web-0", Terminating: true}}
			n.Pods--
		}
		drain.Left = append(drain.Left, m.evictReplicas()...)
		if len(drain.Left) == 0 && n.Attached != "" {
			drain.Volumes = []string{n.Attached}
		}
		return nil
	})
	return drain, err
}

func (k Kubernetes) DeleteNode(ctx context.Context, name, uid string) error {
	return k.change(ctx, "DeleteNode", "delete-node", kube.Node{Name: name, UID: uid}, func(m *Machine) error {
		m.DeleteNode()
		return nil
	})
}
