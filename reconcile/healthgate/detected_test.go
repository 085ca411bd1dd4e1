package healthgate

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/kube/storage"
	"ichor.maesh.dev/kube/storage/live"
	"ichor.maesh.dev/schema"
)

// namespacedAPI also selects by namespace.
type namespacedAPI struct{ objectsAPI }

func (p namespacedAPI) Objects(ctx context.Context, q kube.Query) ([]unstructured.Unstructured, error) {
	all, err := p.objectsAPI.Objects(ctx, q)
	return slices.DeleteFunc(all, func(o unstructured.Unstructured) bool { return q.Namespace != "" && o.GetNamespace() != q.Namespace }), err
}

func observeDetected(t *testing.T, objects objectsAPI) *View {
	api := namespacedAPI{objects}
	systems, err := live.FindSystems(t.Context(), api)
	require.NoError(t, err)
	return Observe(t.Context(), api, Detected{Systems: *systems}.Request(&schema.TalosCluster{}))
}

func TestDetected_AnnotationKeepsDeclaredGates(t *testing.T) {
	found := Detected{Systems: live.Systems{Longhorn: "found", Ceph: []string{"storage"}}}
	cluster := &schema.TalosCluster{}
	cluster.Spec.Rollout.Storage = &schema.StorageSpec{Longhorn: &schema.LonghornSpec{Evict: schema.EvictAlways}}
	spec := found.Request(cluster).Spec
	require.Equal(t, "storage/longhorn, storage/rook-ceph", Names(spec))
	require.True(t, Evicts(spec, false))
	require.Equal(t, "storage", spec.Storage.RookCeph.Namespace)

	cluster.Metadata.Annotations = map[string]string{schema.AnnotationUngatedStorage: "a reason"}
	require.Equal(t, "storage/longhorn", Names(found.Request(cluster).Spec))
}

func TestCeph_CoversEveryCluster(t *testing.T) {
	const cluster = "{metadata: {namespace: %s}, spec: {%s}, status: {ceph: {health: %s, lastChecked: '2026-01-0%dT00:00:00Z'}}}"
	observe := func(spec, health string) Result {
		clusters := []string{fmt.Sprintf(cluster, "a", "", "HEALTH_OK", 2), fmt.Sprintf(cluster, "b", spec, health, 1)}
		return observeDetected(t, objectsAPI{"CephCluster": clusters}).Results[Ceph]
	}
	healthy := observe("", "HEALTH_OK")
	require.True(t, healthy.Open)
	require.Equal(t, 1, healthy.Checked.Day(), "the older report counts")
	require.Contains(t, observe("", "HEALTH_WARN").Message, "in the namespace b, Ceph reports HEALTH_WARN")
	require.Contains(t, observe("healthCheck: {daemonHealth: {status: {disabled: true}}}", "HEALTH_OK").Message, "status.disabled")
	require.True(t, observe("external: {enable: true}", "HEALTH_ERR").Open)
}

func TestLonghorn_CountsReplicasAsLonghornDoes(t *testing.T) {
	const replica = "{metadata: {namespace: l, name: r-%s%s}, spec: {volumeName: data, nodeID: %[1]s, diskPath: /var/lib/longhorn, healthyAt: earlier}}"
	objects := objectsAPI{
		"Node":    {"metadata: {namespace: l, name: cp-2}"},
		"Replica": {fmt.Sprintf(replica, "cp-2", ""), fmt.Sprintf(replica, "cp-3", "")},
	}
	view, open := observeDetected(t, objects), Result{Open: true}
	require.True(t, view.LonghornDrain(open, "cp-2", []string{"cp-2"}).Open)
	require.False(t, view.LonghornDrain(open, "cp-2", []string{"cp-3"}).Open, "the other replica is on a cordoned node")

	wipe := storage.Wipe{Machine: "cp-2", Hostname: "cp-2"}
	require.True(t, view.Endangered("cp-2", wipe).Open)
	objects["Replica"][1] = fmt.Sprintf(replica, "cp-3", ", deletionTimestamp: '2026-01-01T00:00:00Z'")
	require.False(t, observeDetected(t, objects).Endangered("cp-2", wipe).Open, "the other replica is being deleted")
	require.NotEmpty(t, storage.Destroyed(live.Inventory(t.Context(), objects), []storage.Wipe{wipe}).Final)
}
