// Package storage knows where a cluster keeps data on its machines, and what a wipe would destroy.
// It does no I/O: package live fills an [Inventory] from the Kubernetes API, and package revision
// fills one from a snapshot.
package storage

import (
	"bytes"
	"encoding/json"
	"fmt"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

// The API versions of the storage systems.
const (
	LonghornAPI = "longhorn.io/v1beta2"
	RookAPI     = "ceph.rook.io/v1"
)

// FromSnapshot is the source of an inventory that misses later changes.
const FromSnapshot = "the snapshot"

// Inventory lists the data that a cluster keeps on its Nodes.
type Inventory struct {
	// Source is what was read, such as "the cluster".
	Source string `json:"source"`
	// Unknown is why the inventory could not be read, or "". The lists are then empty.
	Unknown string `json:"unknown,omitempty"`
	// Nodes are the names of the Kubernetes Nodes.
	Nodes []string `json:"nodes,omitempty"`

	Local    []LocalVolume `json:"local,omitempty"`
	Replicas []Replica     `json:"replicas,omitempty"`
	Shards   []Location    `json:"shards,omitempty"`
	Disks    []Disk        `json:"disks,omitempty"`
	Monitors []Monitor     `json:"monitors,omitempty"`
	// Claims has the claim of each Longhorn volume, as NAMESPACE/NAME.
	Claims map[string]string `json:"claims,omitempty"`
}

// Location is a path on a Node. Node is its name or its hostname label, which Talos keeps equal.
type Location struct {
	Node string `json:"node"`
	Path string `json:"path"`
}

// LocalVolume is a PersistentVolume of type local or hostPath. Its Node is "" if it names no single one.
type LocalVolume struct {
	Location
	// Name is that of its claim, as NAMESPACE/NAME, or its own if it has none.
	Name string `json:"name"`
}

// Replica is a Longhorn replica that has held data.
type Replica struct {
	Location
	Volume  string `json:"volume"`
	Healthy bool   `json:"healthy,omitempty"`
	// DiskID is the UUID of the disk that it was stored on.
	DiskID string `json:"diskID,omitempty"`
	// Directory is the random name of its data on that disk. Only its Replica object records it.
	Directory string `json:"directory,omitempty"`
}

// Disk is a disk of a Longhorn Node.
type Disk struct {
	Location
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	// UUID is that of its present file system, or "" if Longhorn has recorded none or an earlier one.
	UUID string `json:"uuid,omitempty"`
}

// Monitor is a Ceph monitor. It keeps its database at Location, or else in Claim.
type Monitor struct {
	Location
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	Claim     string `json:"claim,omitempty"`
}

// Kind is a kind of object that an inventory is made of.
type Kind struct {
	APIVersion, Kind string
	// Labels select the objects in the API, and KeyPrefix selects them in etcd. NamePrefix narrows the latter.
	Labels                map[string]string
	KeyPrefix, NamePrefix string
	// Add adds one object, which is encoded as JSON or as Kubernetes stores it.
	Add func(*Inventory, []byte) error
}

const monitorApp = "rook-ceph-mon"

// Kinds lists what to read. The custom resources are absent from a cluster without their system.
var Kinds = []Kind{
	{APIVersion: "v1", Kind: "PersistentVolume", KeyPrefix: "/registry/persistentvolumes/", Add: (*Inventory).addVolume},
	{APIVersion: "apps/v1", Kind: "Deployment", Labels: map[string]string{"app": monitorApp},
		KeyPrefix: "/registry/deployments/", NamePrefix: monitorApp + "-", Add: (*Inventory).addMonitor},
	{APIVersion: LonghornAPI, Kind: "Node", KeyPrefix: "/registry/longhorn.io/nodes/", Add: (*Inventory).addDisks},
	{APIVersion: LonghornAPI, Kind: "Replica", KeyPrefix: "/registry/longhorn.io/replicas/", Add: (*Inventory).addReplica},
	{APIVersion: LonghornAPI, Kind: "Shard", KeyPrefix: "/registry/longhorn.io/shards/", Add: (*Inventory).addShard},
}

// Unread returns the inventory of a source that could not be read.
func Unread(format string, args ...any) Inventory {
	return Inventory{Unknown: fmt.Sprintf(format, args...)}
}

// Known reports whether the inventory was read. The zero value was not.
func (inv Inventory) Known() bool { return inv.Source != "" && inv.Unknown == "" }

// decodeBuiltin decodes an object of a built-in kind, which etcd holds as a wrapped protocol buffer.
func decodeBuiltin(data []byte, object interface{ Unmarshal([]byte) error }) error {
	wrapped, isProtobuf := bytes.CutPrefix(data, []byte("k8s\x00"))
	if !isProtobuf {
		return json.Unmarshal(data, object)
	}
	var envelope runtime.Unknown
	if err := envelope.Unmarshal(wrapped); err != nil {
		return err
	}
	return object.Unmarshal(envelope.Raw)
}

func (inv *Inventory) addVolume(data []byte) error {
	var volume corev1.PersistentVolume
	if err := decodeBuiltin(data, &volume); err != nil {
		return err
	}
	name := volume.Name
	if claim := volume.Spec.ClaimRef; claim != nil {
		name = claim.Namespace + "/" + claim.Name
	}
	switch spec := volume.Spec; {
	case spec.Local != nil:
		inv.Local = append(inv.Local, LocalVolume{Location{pinnedNode(spec.NodeAffinity), spec.Local.Path}, name})
	case spec.HostPath != nil:
		inv.Local = append(inv.Local, LocalVolume{Location{pinnedNode(spec.NodeAffinity), spec.HostPath.Path}, name})
	case spec.CSI != nil && spec.CSI.Driver == "driver.longhorn.io":
		if inv.Claims == nil {
			inv.Claims = map[string]string{}
		}
		inv.Claims[spec.CSI.VolumeHandle] = name
	}
	return nil
}

// pinnedNode returns the one Node that a volume is bound to by name, or "".
func pinnedNode(affinity *corev1.VolumeNodeAffinity) string {
	if affinity == nil || affinity.Required == nil || len(affinity.Required.NodeSelectorTerms) != 1 {
		return ""
	}
	term := affinity.Required.NodeSelectorTerms[0]
	for _, r := range append(term.MatchExpressions, term.MatchFields...) {
		byName := r.Key == corev1.LabelHostname || r.Key == "metadata.name"
		if byName && r.Operator == corev1.NodeSelectorOpIn && len(r.Values) == 1 {
			return r.Values[0]
		}
	}
	return ""
}

// addMonitor reads a Deployment, because a monitor whose pod does not run still has its data.
func (inv *Inventory) addMonitor(data []byte) error {
	var deployment appsv1.Deployment
	if err := decodeBuiltin(data, &deployment); err != nil {
		return err
	}
	if deployment.Labels["app"] != monitorApp || deployment.Labels["mon_canary"] == "true" {
		return nil // A canary only reserves a Node for a new monitor.
	}
	pod := deployment.Spec.Template.Spec
	monitor := Monitor{Namespace: deployment.Namespace, Name: deployment.Labels["mon"]}
	for _, volume := range pod.Volumes {
		switch {
		case volume.Name != "ceph-daemon-data":
		case volume.HostPath != nil:
			monitor.Location = Location{pod.NodeSelector[corev1.LabelHostname], volume.HostPath.Path}
		case volume.PersistentVolumeClaim != nil:
			monitor.Claim = deployment.Namespace + "/" + volume.PersistentVolumeClaim.ClaimName
		}
	}
	inv.Monitors = append(inv.Monitors, monitor)
	return nil
}

// longhornObject has the fields that are read of a Node, a Replica or a Shard.
type longhornObject struct {
	Metadata struct{ Namespace, Name, DeletionTimestamp string }
	Spec     struct {
		Disks                                map[string]struct{ Path string }
		NodeID, DiskID, DiskPath, VolumeName string
		HealthyAt, LastHealthyAt, FailedAt   string
		DataDirectoryName                    string
	}
	Status struct{ DiskStatus map[string]DiskStatus }
}

func (inv *Inventory) addDisks(data []byte) error {
	var node longhornObject
	if err := json.Unmarshal(data, &node); err != nil {
		return err
	}
	for name, disk := range node.Spec.Disks {
		found := Disk{Location: Location{node.Metadata.Name, disk.Path}, Namespace: node.Metadata.Namespace, Name: name}
		if status := node.Status.DiskStatus[name]; !status.Changed() {
			found.UUID = status.UUID
		}
		inv.Disks = append(inv.Disks, found)
	}
	return nil
}

func (inv *Inventory) addReplica(data []byte) error {
	var replica longhornObject
	if err := json.Unmarshal(data, &replica); err != nil {
		return err
	}
	spec := replica.Spec
	if spec.HealthyAt == "" && spec.LastHealthyAt == "" {
		return nil // It has never had a whole copy.
	}
	inv.Replicas = append(inv.Replicas, Replica{
		Location: Location{spec.NodeID, spec.DiskPath}, Volume: spec.VolumeName, DiskID: spec.DiskID, Directory: spec.DataDirectoryName,
		Healthy: spec.HealthyAt != "" && spec.FailedAt == "" && replica.Metadata.DeletionTimestamp == "",
	})
	return nil
}

func (inv *Inventory) addShard(data []byte) error {
	var shard longhornObject
	if err := json.Unmarshal(data, &shard); err != nil {
		return err
	}
	if shard.Spec.NodeID != "" {
		inv.Shards = append(inv.Shards, Location{shard.Spec.NodeID, shard.Spec.DiskPath})
	}
	return nil
}
