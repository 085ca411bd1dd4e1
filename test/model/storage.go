package model

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/kube/storage"
)

// RebuildTime is how long storage takes to recover after a machine returns, or to move a replica.
const RebuildTime = 4 * time.Minute

// Storage models Longhorn with one volume, and Rook-Ceph, on the same machines.
type Storage struct {
	Nodes map[string]*StorageNode
	// MostDegraded is the highest number of replicas that were out of sync at once.
	MostDegraded int
	// RookStopped keeps Ceph's last status from being updated.
	RookStopped bool
	// Only is the API version of the one system that is installed, or "" for both.
	Only string
	// Unreadable makes the API server fail every list of their objects.
	Unreadable bool
	// Objects holds further objects as YAML, by kind.
	Objects map[string]string
	// Reads counts list requests.
	Reads int

	degraded    int
	cephHealth  string
	cephChecked time.Time
}

// StorageNode is a Longhorn Node.
type StorageNode struct {
	AllowScheduling, EvictionRequested, HasReplica bool
	// DiskChanged is set by a wipe of EPHEMERAL. Longhorn rebuilds nothing there until the disk is added again.
	DiskChanged bool
	// Failing keeps its replica out of sync, and so the volume degraded, until a person repairs the disk.
	Failing bool

	// down is set while its Kubernetes Node is not Ready. Longhorn then evicts nothing from it.
	down              bool
	version           int
	syncedAt, movedAt time.Time
}

func (s *Storage) tick(c *Cluster) {
	if s.Nodes == nil {
		return
	}
	now := c.now()
	s.degraded = 0
	for _, m := range c.Machines {
		n := s.Nodes[m.Name]
		if n == nil {
			continue
		}
		n.down = m.Node == nil || m.Node.Ready != fact.Yes
		if !n.HasReplica {
			continue
		}
		if !m.Powered || m.Stage != StageRunning || n.DiskChanged || n.Failing {
			n.syncedAt = now.Add(RebuildTime)
		}
		if now.Before(n.syncedAt) {
			s.degraded++
		}
		to := c.find(func(m *Machine) bool {
			other := s.Nodes[m.Name]
			return other != nil && other.AllowScheduling && !other.HasReplica && m.Powered
		})
		if !n.EvictionRequested || to == nil || n.down {
			n.movedAt = now.Add(RebuildTime)
		} else if now.After(n.movedAt) {
			n.HasReplica, s.Nodes[to.Name].HasReplica = false, true
		}
	}
	s.MostDegraded = max(s.MostDegraded, s.degraded)
	if !s.RookStopped && now.Sub(s.cephChecked) >= time.Minute {
		s.cephHealth, s.cephChecked = s.health("HEALTH_OK", "HEALTH_WARN"), now
	}
}

// InSync returns the machines whose replica is up to date, and counts the other replicas.
func (s *Storage) InSync(now time.Time) (machines []string, stale int) {
	for name, n := range s.Nodes {
		switch {
		case !n.HasReplica:
		case now.Before(n.syncedAt):
			stale++
		default:
			machines = append(machines, name)
		}
	}
	return machines, stale
}

func (s *Storage) health(good, bad string) string {
	if s.degraded > 0 {
		return bad
	}
	return good
}

// documents returns the objects of a kind as YAML.
func (s *Storage) documents(kind string, now time.Time) (documents []string) {
	switch {
	case s.Objects[kind] != "":
		return []string{s.Objects[kind]}
	case kind == "Volume":
		return []string{fmt.Sprintf("{metadata: {name: data}, status: {state: attached, robustness: %s}}", s.health("healthy", "degraded"))}
	case kind == "CephCluster":
		return []string{fmt.Sprintf("{metadata: {namespace: rook-ceph}, status: {ceph: {health: %q, lastChecked: %q}}}", s.cephHealth, s.cephChecked.Format(time.RFC3339))}
	case kind == "Replica":
		return s.replicas(now)
	case kind != "Node":
		return nil
	}
	for name, n := range s.Nodes {
		replicas := ""
		if n.HasReplica {
			replicas = "data-r: 1"
		}
		ready := "{type: Ready, status: 'True'}"
		if n.DiskChanged {
			ready = "{type: Ready, status: 'False', reason: DiskFilesystemChanged}"
		}
		nodeReady := "{type: Ready, status: 'True'}"
		if n.down {
			nodeReady = "{type: Ready, status: 'False', reason: KubernetesNodeNotReady}"
		}
		documents = append(documents, fmt.Sprintf(`
metadata: {name: %s, namespace: longhorn-system, uid: longhorn-%[1]s, resourceVersion: "%d"}
spec: {allowScheduling: %t, evictionRequested: %t, disks: {main: {path: /var/lib/longhorn}}}
status: {diskStatus: {main: {scheduledReplica: {%s}, conditions: [%s]}}, conditions: [%s]}`,
			name, n.version, n.AllowScheduling, n.EvictionRequested, replicas, ready, nodeReady))
	}
	return documents
}

func (s *Storage) replicas(now time.Time) (documents []string) {
	for name, n := range s.Nodes {
		if !n.HasReplica {
			continue
		}
		failedAt := ""
		if now.Before(n.syncedAt) {
			failedAt = "recently"
		}
		documents = append(documents, fmt.Sprintf(`
metadata: {name: data-r}
spec: {volumeName: data, nodeID: %s, diskPath: /var/lib/longhorn, healthyAt: earlier, failedAt: %q}`, name, failedAt))
	}
	return documents
}

// wipe erases the Longhorn disk of a machine, which is on EPHEMERAL.
func (s *Storage) wipe(name string) {
	if n := s.Nodes[name]; n != nil {
		n.DiskChanged = true
	}
}

// lacksSystem reports whether a query searches all namespaces for a storage system that is not
// installed. The answer takes no request, so that it does not use up a test's faults.
func (k Kubernetes) lacksSystem(q kube.Query) bool {
	if q.Namespace != "" || !isStorageAPI(q.APIVersion) {
		return false
	}
	k.Cluster.Lock()
	defer k.Cluster.Unlock()
	s := &k.Cluster.Storage
	installed := s.Nodes != nil && (s.Only == "" || s.Only == q.APIVersion)
	return !installed && !s.Unreadable && k.Cluster.Served()
}

func isStorageAPI(version string) bool {
	return version == storage.LonghornAPI || version == storage.RookAPI
}

// Objects selects by kind alone.
func (k Kubernetes) Objects(ctx context.Context, q kube.Query) (objects []unstructured.Unstructured, err error) {
	if k.lacksSystem(q) {
		return nil, kube.ErrNotFound
	}
	err = k.call(ctx, "Objects", func() error {
		k.Cluster.Storage.Reads++
		if k.Cluster.Storage.Unreadable && isStorageAPI(q.APIVersion) {
			return errors.New("the conversion webhook failed")
		}
		for _, document := range k.Cluster.Storage.documents(q.Kind, k.Cluster.now()) {
			var object unstructured.Unstructured
			if err := yaml.Unmarshal([]byte(document), &object.Object); err != nil {
				return err
			}
			objects = append(objects, object)
		}
		return nil
	})
	return objects, err
}

// PatchSpec patches a Longhorn Node, with the check of Longhorn's webhook.
func (k Kubernetes) PatchSpec(ctx context.Context, p kube.SpecPatch) error {
	return k.around(ctx, nil, Call{Method: "PatchSpec"}, func(ctx context.Context) error {
		return k.call(ctx, "PatchSpec", func() error {
			allow, evict := p.Spec["allowScheduling"] == true, p.Spec["evictionRequested"] == true
			n := k.Cluster.Storage.Nodes[p.Object.Name]
			switch {
			case n == nil:
				return kube.ErrNotFound
			case strconv.Itoa(n.version) != p.ResourceVersion:
				return kube.ErrChanged
			case allow && evict:
				return errors.New("an eviction requires that scheduling is disabled")
			}
			n.AllowScheduling, n.EvictionRequested = allow, evict
			n.version++
			return nil
		})
	})
}
