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
		HealthyAt string `json:"healthyAt"`
		FailedAt  string `json:"failedAt"`
	} `json:"spec"`
}

type longhornSetting struct {
	Value string `json:"value"`
}

const (
	drainPolicy = "node-drain-policy"
	// blockLastReplica is its default. The other values permit the drain or move the replica.
	blockLastReplica = "block-if-contains-last-replica"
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
	if len(settings) == 0 || settings[0].Value == blockLastReplica {
		o.lastReplicas = lastReplicas(replicas)
	}
	return nil
}

// lastReplicas lists, by node, the volumes that have no healthy replica elsewhere.
func lastReplicas(replicas []longhornReplica) map[string][]string {
	nodes := map[string][]string{}
	for _, r := range replicas {
		if s := r.Spec; s.HealthyAt != "" && s.FailedAt == "" && !slices.Contains(nodes[s.Volume], s.Node) {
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

// LonghornDrain returns the result of the Longhorn gate for a node that is drained without an
// eviction. It is closed if Longhorn would block that drain after the workloads have left.
func (v *View) LonghornDrain(node string) Result {
	if volumes := v.lastReplicas[node]; v.Results[Longhorn].Open && len(volumes) > 0 {
		return closed("%s holds the last replica of %s, so Longhorn would block the drain; add a replica, or set Longhorn's %s to allow-if-replica-is-stopped",
			node, summarize(slices.Clone(volumes)), drainPolicy)
	}
	return v.Results[Longhorn]
}
