package healthgate

import (
	"context"
	"errors"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"ichor.maesh.dev/kube"
)

// longhornReplica is the part of a Replica or Shard that tells where data is.
type longhornReplica struct {
	metav1.ObjectMeta `json:"metadata"`
	Spec              struct {
		Node      string `json:"nodeID"`
		Volume    string `json:"volumeName"`
		DiskID    string `json:"diskID"`
		DiskPath  string `json:"diskPath"`
		HealthyAt string `json:"healthyAt"`
		FailedAt  string `json:"failedAt"`
	} `json:"spec"`
}

// healthy is false for a replica that is being deleted, because Longhorn is about to erase its data.
func (r longhornReplica) healthy() bool {
	return r.Spec.HealthyAt != "" && r.Spec.FailedAt == "" && r.DeletionTimestamp == nil
}

type longhornSetting struct {
	Value string `json:"value"`
}

const (
	drainPolicy = "node-drain-policy"
	// blockLastReplica is its default, and allowIfStopped blocks only while that replica runs. The
	// other values permit the drain or move the replica.
	blockLastReplica = "block-if-contains-last-replica"
	allowIfStopped   = "allow-if-replica-is-stopped"
)

// listIfServed is list for kinds that not every Longhorn release has.
func listIfServed[T any](ctx context.Context, o observer, q kube.Query) ([]T, error) {
	objects, err := list[T](ctx, o, q)
	if errors.As(err, &notServedError{}) {
		return nil, nil
	}
	return objects, err
}

// readLonghornData lists the data on each node. A Node's status omits the shards of erasure-coded
// volumes, and the replicas on disks that are not Ready.
func (o observer) readLonghornData(ctx context.Context, namespace string) error {
	replicas, err := listIfServed[longhornReplica](ctx, o, kube.Query{APIVersion: longhornAPI, Kind: "Replica", Namespace: namespace})
	if err != nil {
		return err
	}
	shards, err := listIfServed[longhornReplica](ctx, o, kube.Query{APIVersion: longhornAPI, Kind: "Shard", Namespace: namespace})
	if err != nil {
		return err
	}
	settings, err := listIfServed[longhornSetting](ctx, o, kube.Query{APIVersion: longhornAPI, Kind: "Setting", Namespace: namespace, Name: drainPolicy})
	if err != nil {
		return err
	}
	for _, r := range slices.Concat(replicas, shards) {
		o.longhornData[r.Spec.Node] = append(o.longhornData[r.Spec.Node], r.Name)
	}
	o.replicas = replicas
	o.shards = shards
	o.drainPolicy = blockLastReplica
	if len(settings) > 0 {
		o.drainPolicy = settings[0].Value
	}
	return nil
}

// lastReplicas lists, by node, the volumes that have no healthy replica elsewhere.
func lastReplicas(replicas []longhornReplica) map[string][]string {
	nodes := map[string][]string{}
	for _, r := range replicas {
		if s := r.Spec; r.healthy() && !slices.Contains(nodes[s.Volume], s.Node) {
			nodes[s.Volume] = append(nodes[s.Volume], s.Node)
		}
	}
	last := map[string][]string{}
	for volume, on := range nodes {
		if len(on) == 1 {
			last[on[0]] = append(last[on[0]], volume)
		}
	}
	return last
}

// LonghornDrain narrows a result of the Longhorn gate for a node that is drained without an
// eviction. It is closed if Longhorn would block that drain after the workloads have left.
// Longhorn does not count the replicas on other nodes that are cordoned.
func (v *View) LonghornDrain(gate Result, node string, cordoned []string) Result {
	counted := slices.DeleteFunc(slices.Clone(v.replicas), func(r longhornReplica) bool {
		return r.Spec.Node != node && slices.Contains(cordoned, r.Spec.Node)
	})
	volumes := slices.DeleteFunc(lastReplicas(counted)[node], func(volume string) bool { return !v.blocksDrain(volume, node) })
	if !gate.Open || len(volumes) == 0 {
		return gate
	}
	return closed("%s holds the last replica of %s, so Longhorn would block the drain; add a replica, uncordon a node that has one, "+
		"or set Longhorn's %s to always-allow, which takes the volume down with the node", node, summarize(volumes), drainPolicy)
}

// blocksDrain reports whether the drain policy protects a volume's last replica on a node.
func (v *View) blocksDrain(volume, node string) bool {
	if v.drainPolicy != allowIfStopped {
		return v.drainPolicy == blockLastReplica
	}
	// The drain does not stop a replica that serves a pod on another node.
	return slices.ContainsFunc(v.volumes, func(one longhornVolume) bool {
		return one.Name == volume && one.Status.Node != "" && one.Status.Node != node
	})
}
