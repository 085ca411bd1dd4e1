package kubetest

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"ichor.maesh.dev/kube/workload"
	"ichor.maesh.dev/test/kube/harness"
)

// TestWorkloadView reads the facts of the workload check with the agent's credentials.
func TestWorkloadView(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "127.0.75.243")
	harness.StartControllers(t, w.secrets, w.server.URL())
	w.inPool(t, "view", 1)
	t.Run("devices and drivers", func(t *testing.T) { viewOfDevices(t, w) })
	t.Run("a Deployment", func(t *testing.T) { viewOfDeployment(t, w) })
	t.Run("an operator's pods", func(t *testing.T) { viewOfOperator(t, w) })
}

// awaitView returns the first view that done accepts.
func (w *world) awaitView(t *testing.T, q workload.Query, done func(workload.View) bool) (view workload.View) {
	t.Helper()
	client := w.client(t)
	harness.Eventually(t, "the view", func() (err error) {
		view, err = client.Workloads(within(t), q)
		require.NoError(t, err)
		if !done(view) {
			return fmt.Errorf("%+v", view)
		}
		return nil
	})
	return view
}

func viewOfDevices(t *testing.T, w *world) {
	node := w.plainNode(t, "gpu-1").Name
	_, err := w.api.StorageV1().CSINodes().Create(t.Context(), &storagev1.CSINode{
		ObjectMeta: metav1.ObjectMeta{Name: node},
		Spec:       storagev1.CSINodeSpec{Drivers: []storagev1.CSINodeDriver{{Name: "csi.example.com", NodeID: node}}},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	// Two generations of 15 slices take two pages.
	for n := range int64(30) {
		name := fmt.Sprint("gpu-", n)
		_, err := w.api.ResourceV1().ResourceSlices().Create(t.Context(), &resourcev1.ResourceSlice{
			ObjectMeta: metav1.ObjectMeta{Name: name},
			Spec: resourcev1.ResourceSliceSpec{Driver: "gpu.example.com", NodeName: &node, Devices: []resourcev1.Device{{Name: name}},
				Pool: resourcev1.ResourcePool{Name: node, Generation: n % 2, ResourceSliceCount: 15}},
		}, metav1.CreateOptions{})
		require.NoError(t, err)
	}
	view, err := w.client(t).Workloads(within(t), workload.Query{Cluster: true})
	require.NoError(t, err)
	require.Equal(t, workload.Node{Devices: map[string]int64{"gpu.example.com": 15}, Drivers: []string{"csi.example.com"}}, view.Nodes[node])
}

func viewOfDeployment(t *testing.T, w *world) {
	w.deployment(t, w.namespace(t, "shop"), "view", 1)
	web := workload.Ref{Kind: workload.Deployment, Name: "shop/web"}
	change := func(spec string, done func(workload.Owner) bool) workload.Owner {
		_, err := w.api.AppsV1().Deployments("shop").Patch(t.Context(), "web", types.MergePatchType, []byte(`{"spec":`+spec+`}`), metav1.PatchOptions{})
		require.NoError(t, err)
		return w.awaitView(t, workload.Query{Owners: []workload.Ref{web}}, func(v workload.View) bool { return done(v.Owners[web]) }).Owners[web]
	}
	before := w.awaitView(t, workload.Query{Cluster: true}, func(v workload.View) bool { return v.Owners[web].Ready == 1 }).Owners[web]

	view, err := w.client(t).Workloads(within(t), workload.Query{Cluster: true, Placements: true})
	require.NoError(t, err)
	require.True(t, view.Placements[web].Permits(workload.NewHost("any", []string{"pool=view"})))
	require.False(t, view.Placements[web].Permits(workload.NewHost("any", []string{"pool=other"})))

	scaled := change(`{"replicas":3}`, func(o workload.Owner) bool {
		require.False(t, o.Updating)
		return o.Ready == 3
	})
	require.Equal(t, workload.Owner{Generation: scaled.Generation, Template: before.Template, Desired: 3, Ready: 3}, scaled)

	restarted := change(`{"template":{"metadata":{"annotations":{"kubectl.kubernetes.io/restartedAt":"now"}}}}`, func(o workload.Owner) bool {
		return o.Generation > scaled.Generation
	})
	require.Equal(t, before.Template, restarted.Template)

	moved := change(`{"template":{"spec":{"nodeSelector":{"pool":"none"}}}}`, func(o workload.Owner) bool {
		return o.Updating && len(o.Unready) == 1 && o.Unready[0].Node == ""
	})
	require.NotEqual(t, before.Template, moved.Template)

	const adopted = `{"metadata":{"annotations":{"config.k8s.io/owning-inventory":"talos-bootstrap-manifests-inventory"}}}`
	_, err = w.api.AppsV1().Deployments("shop").Patch(t.Context(), "web", types.MergePatchType, []byte(adopted), metav1.PatchOptions{})
	require.NoError(t, err)
	w.awaitView(t, workload.Query{Cluster: true}, func(v workload.View) bool { return v.Owners[web].FromManifests })
}

func viewOfOperator(t *testing.T, w *world) {
	pods := w.api.CoreV1().Pods(w.namespace(t, "data"))
	create := func(name, node string) *corev1.Pod {
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: podsOf("view").Spec}
		pod.OwnerReferences = []metav1.OwnerReference{{APIVersion: "postgresql.cnpg.io/v1", Kind: "Cluster", Name: "db", UID: "db", Controller: new(true)}}
		pod.Spec.NodeName = node
		pod, err := pods.Create(t.Context(), pod, metav1.CreateOptions{})
		require.NoError(t, err)
		return pod
	}
	other := w.plainNode(t, "data-1").Name
	create("db-1", "view-1")
	create("db-2", other)
	rejected := create("db-3", other)
	rejected.Status.Phase = corev1.PodFailed
	rejected.Status.Message = "Pod was rejected: forbidden sysctl"
	_, err := pods.UpdateStatus(t.Context(), rejected, metav1.UpdateOptions{})
	require.NoError(t, err)

	db := workload.Ref{Kind: "Cluster.postgresql.cnpg.io", Name: "data/db"}
	runs := func(v workload.View) bool { return v.Owners[db].Ready == 1 }
	view := w.awaitView(t, workload.Query{Nodes: []string{other}}, runs)
	require.Equal(t, workload.Owner{Desired: 2, Ready: 1, Missing: 1}, view.Owners[db])
	require.True(t, view.Nodes[other].Pods[1].Rejected)

	view = w.awaitView(t, workload.Query{Nodes: []string{"view-1"}, Owners: []workload.Ref{db}}, runs)
	require.Len(t, view.Owners[db].Unready, 1)
	require.Len(t, view.ReadySince[db], 1)
	require.Len(t, view.Owners[db].Rejected[other], 1)
	require.Equal(t, 2, w.awaitView(t, workload.Query{Operators: true}, runs).Owners[db].Desired)
	require.Equal(t, "db-2", view.Owners[db].Unready[0].Name)
	require.Equal(t, map[string]string{"example.com": "example.com/none:1"}, view.Nodes["view-1"].Images)
}
