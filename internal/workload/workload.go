// Package workload holds the facts about a cluster's pods that Ichor compares before and after a change.
package workload

import (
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
)

// Ref identifies an owner of pods. Name is NAMESPACE/NAME.
type Ref struct{ Kind, Name string }

// Query selects the Nodes to read. The view then has the owners of their pods, and those in Owners.
type Query struct {
	Nodes  []string
	Owners []Ref
	// Manager also reads the controller manager's lease.
	Manager bool
}

// Empty reports whether the query selects nothing.
func (q Query) Empty() bool { return len(q.Nodes) == 0 && !q.Manager }

// Merge returns a query for what either one selects.
func (q Query) Merge(other Query) Query {
	nodes := slices.Concat(q.Nodes, other.Nodes)
	slices.Sort(nodes)
	return Query{Nodes: slices.Compact(nodes), Owners: slices.Concat(q.Owners, other.Owners), Manager: q.Manager || other.Manager}
}

// View is the answer to a Query. It lacks the Nodes and owners that do not exist.
type View struct {
	Nodes  map[string]Node
	Owners map[Ref]Owner
	// Manager is nil if there is no lease.
	Manager *Lease
}

// ManagerLease is the lease of the controller manager, as NAMESPACE/NAME.
const ManagerLease = "kube-system/kube-controller-manager"

// Lease is a leader election. Holder is HOSTNAME_ID, or empty. The times are those of the holder's clock.
type Lease struct {
	Holder            string
	Acquired, Renewed time.Time
}

// Node is what runs on a Kubernetes Node.
type Node struct {
	// Devices are the allocatable extended resources, and Drivers the registered CSI drivers.
	Devices map[string]int64
	Drivers []string
	Pods    []Pod
}

// Owner is a DaemonSet, Deployment or StatefulSet.
type Owner struct {
	Generation int64
	// Updating is set until all pods have the current template.
	Updating bool
	// Missing counts the replicas that are not ready. For a DaemonSet, it counts the Nodes that lack a pod.
	Missing int
	// Desired counts the Nodes that a DaemonSet is meant to run on.
	Desired int
	// Unready has some of the pods that are not ready. It is read only for the Deployments and
	// StatefulSets in Query.Owners.
	Unready []Pod
}

// Pod is a pod of an Owner. Its times are those of the cluster's clocks.
type Pod struct {
	Owner      Ref
	Name, Node string
	Created    time.Time
	// Started is set once any container has run, and Leaving for a pod that is deleted or has ended.
	Ready, Started, Leaving bool
	// Containers changes whenever a container starts. It is empty if the kubelet reports no IDs.
	Containers string
	// Restarted is when a container started again after it had run for only LastRun.
	Restarted time.Time
	LastRun   time.Duration
	// Cause says why the pod is not ready, or why it was restarted.
	Cause string
}
