// Package workload holds the facts about a cluster's pods that Ichor compares before and after a change.
package workload

import (
	"net/netip"
	"slices"
	"time"
)

// The kinds of things that are compared. The names are stored.
const (
	DaemonSet   = "DaemonSet"
	Deployment  = "Deployment"
	StatefulSet = "StatefulSet"
	Device      = "device"
	CSIDriver   = "CSI driver"
	Machine     = "machine"
	Registry    = "registry"
	Runtime     = "runtime"
	Scheduler   = "scheduler"
	Kernel      = "kernel setting"
	Check       = "check"
)

// The names of the kind Check. They are stored, and users can ignore them.
const (
	NewPods    = "new-pods"
	ClusterDNS = "cluster-dns"
	PodLimit   = "pod-limit"
)

// KernelSetting is a sysctl or a sysfs value of one machine, with a name such as "sysctl vm.swappiness".
type KernelSetting struct{ Machine, Name string }

// Ref identifies an owner of pods. Name is NAMESPACE/NAME. The Kind of an operator's object is
// KIND.GROUP, such as Cluster.postgresql.cnpg.io.
type Ref struct{ Kind, Name string }

// OfOperator reports whether the owner has no status that Ichor can read, so that only its pods describe it.
func (r Ref) OfOperator() bool {
	return r.Kind != DaemonSet && r.Kind != Deployment && r.Kind != StatefulSet
}

// Query selects what to read. The cost of Cluster does not depend on the number of pods.
type Query struct {
	// Cluster reads the status of every DaemonSet, Deployment and StatefulSet, and the devices and
	// drivers of every Node.
	Cluster bool
	// Operators finds the objects of operators that have pods anywhere in the cluster.
	Operators bool
	// Placements reads where the pods of each owner in the view may run.
	Placements bool
	// Nodes are those whose pods and images are read. The view also has the owners of those pods.
	Nodes []string
	// Owners are those whose pods are read, wherever they run.
	Owners []Ref
	// Manager reads the controller manager's lease.
	Manager bool
	// NewPods reads the Services, and the runtimes and schedulers that the pods and owners in the view use.
	NewPods bool
	// Kernel are the settings that are read from the machines themselves. A View does not have them.
	Kernel []KernelSetting
}

// Empty reports whether the query selects nothing.
func (q Query) Empty() bool { return Query{}.Covers(q) }

// Covers reports whether the query selects all that another one does.
func (q Query) Covers(other Query) bool {
	if other.Placements && !q.Placements {
		return false
	}
	if other.Cluster && !q.Cluster {
		return false
	}
	if other.Operators && !q.Operators {
		return false
	}
	if other.Manager && !q.Manager {
		return false
	}
	if other.NewPods && !q.NewPods {
		return false
	}
	if len(missing(q.Kernel, other.Kernel)) > 0 {
		return false
	}
	return len(missing(q.Nodes, other.Nodes)) == 0 && len(missing(q.Owners, other.Owners)) == 0
}

// Merge returns a query for what either one selects.
func (q Query) Merge(other Query) Query {
	nodes := slices.Concat(q.Nodes, missing(q.Nodes, other.Nodes))
	slices.Sort(nodes)
	return Query{
		Cluster:    q.Cluster || other.Cluster,
		Operators:  q.Operators || other.Operators,
		Placements: q.Placements || other.Placements,
		Nodes:      nodes,
		Owners:     slices.Concat(q.Owners, missing(q.Owners, other.Owners)),
		Manager:    q.Manager || other.Manager,
		NewPods:    q.NewPods || other.NewPods,
		Kernel:     slices.Concat(q.Kernel, missing(q.Kernel, other.Kernel)),
	}
}

// missing returns each wanted item that is not in the list, once.
func missing[T comparable](list, wanted []T) (absent []T) {
	known := make(map[T]bool, len(list))
	for _, item := range list {
		known[item] = true
	}
	for _, item := range wanted {
		if !known[item] {
			known[item] = true
			absent = append(absent, item)
		}
	}
	return absent
}

// View is the answer to a Query. It lacks the Nodes and owners that do not exist.
type View struct {
	Nodes  map[string]Node
	Owners map[Ref]Owner
	// ReadySince has the time at which each Ready pod of Query.Owners last became so.
	ReadySince map[Ref][]time.Time
	// ReadyOn has the Node of each of those pods.
	ReadyOn map[Ref][]string
	// Placements lacks DaemonSets, whose pods do not move.
	Placements map[Ref]Placement
	// Manager is nil if there is no lease.
	Manager *Lease
	// Services has the address of every Service, and Runtimes and Schedulers the runtime handlers and schedulers
	// that are in use. They are read only for Query.NewPods.
	Services             map[netip.Addr]bool
	Runtimes, Schedulers map[string]bool
}

// ManagerLease is the lease of the controller manager, as NAMESPACE/NAME.
const ManagerLease = "kube-system/kube-controller-manager"

// Lease is a leader election. Holder is HOSTNAME_ID, or empty. The times are those of the holder's clock.
type Lease struct {
	Holder            string
	Acquired, Renewed time.Time
	// Problem is why the lease cannot be read. The rest of the view is still valid.
	Problem string
}

// Node is what runs on a Kubernetes Node.
type Node struct {
	// Devices counts the allocatable extended resources by name, and the devices in the Node's
	// ResourceSlices by driver.
	Devices map[string]int64
	// Drivers are the registered CSI drivers.
	Drivers []string
	// Runtimes are the named runtime handlers. An older kubelet or containerd reports none.
	Runtimes []string
	// PodLimit is the most pods that the Node takes. PodCount is how many it has, and is read only for Query.Nodes.
	PodLimit, PodCount int64
	// Pods and Images are read only for Query.Nodes. Pods includes those that have ended.
	Pods []Pod
	// Images has, by registry host, one small image that a running pod has pulled without a pull secret.
	Images map[string]string
	// Spares has a second such image, if there is one, because a registry may have deleted the first.
	Spares map[string]string
}

// Owner is a DaemonSet, a Deployment, a StatefulSet or an operator's object.
type Owner struct {
	Generation int64
	// Template is a digest of the pod template. Neither scaling nor 'kubectl rollout restart' changes it.
	// It is empty for an operator's object.
	Template string
	// FromManifests is set if the owner belongs to Talos's bootstrap manifests.
	FromManifests bool
	// Updating is set until all pods have the current template.
	Updating bool
	// Desired counts the pods that it should have, and Ready those that are ready. An operator's
	// object desires the pods that it has and that are not leaving.
	Desired, Ready int
	// Missing counts the replicas that are not ready. For a DaemonSet, it counts the Nodes that lack a pod.
	Missing int
	// Refusal is why Kubernetes does not create its missing pods, if it says so. For any kind but
	// Deployment, it is read only for Query.Owners and for a few of them.
	Refusal string
	// Unready has a bounded number of the pods that are not ready or have Restarted set, and have not
	// ended. It is read only for Query.Owners.
	Unready []Pod
	// Rejected has, by Node, the two newest pods that its kubelet has rejected, the older one first. It
	// is read only for Query.Owners.
	Rejected map[string][]Pod
	// Ended has the newest few pods that have stopped although nobody deleted them. It is read only
	// for Query.Owners, and only displayed.
	Ended []Pod
}

// maxEnded bounds Owner.Ended.
const maxEnded = 10

// AddEnded adds a pod to Ended.
func (o *Owner) AddEnded(pod Pod) {
	pods := append(o.Ended, pod)
	slices.SortStableFunc(pods, func(a, b Pod) int { return a.Created.Compare(b.Created) })
	o.Ended = pods[max(len(pods)-maxEnded, 0):]
}

// AddRejected adds a pod to Rejected.
func (o *Owner) AddRejected(pod Pod) {
	if o.Rejected == nil {
		o.Rejected = map[string][]Pod{}
	}
	pods := append(o.Rejected[pod.Node], pod)
	slices.SortStableFunc(pods, func(a, b Pod) int { return a.Created.Compare(b.Created) })
	o.Rejected[pod.Node] = pods[max(len(pods)-2, 0):]
}

// Pod is a pod of an Owner. Its times are those of the cluster's clocks.
type Pod struct {
	Owner      Ref
	Name, Node string
	Created    time.Time
	// Started is set once any container has run, and Leaving for a pod that is deleted or has ended.
	Ready, Started, Leaving bool
	// Warned is set for a pod that has not started and has a warning event. It is read only for a few pods.
	Warned bool
	// Ended is set for a pod that has stopped although nobody deleted it, as when its kubelet has killed it.
	Ended bool
	// Rejected is set for an ended pod that its kubelet refused to run, other than during a shutdown or
	// for a device that was not registered yet.
	Rejected bool
	// Containers changes whenever a container starts. It is empty if the kubelet reports no IDs.
	Containers string
	// Restarted is when a container started again after it had run for only LastRun.
	Restarted time.Time
	LastRun   time.Duration
	// Crashed is set if the last run of a container has ended, for another reason than its machine going down.
	Crashed bool
	// Restarts is the highest restart count of its containers.
	Restarts int
	// Cause says why the pod is not ready, or why it was restarted.
	Cause string
}
