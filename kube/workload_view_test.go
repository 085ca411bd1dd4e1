package kube

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"ichor.maesh.dev/kube/workload"
)

const (
	slicesPath   = "/apis/resource.k8s.io/v1/resourceslices"
	readyStatus  = "phase: Running, conditions: [{type: Ready, status: 'True'}]"
	databaseKind = "Cluster.postgresql.cnpg.io"
)

func fromYAML[T any](t *testing.T, text string) *T {
	t.Helper()
	object := new(T)
	require.NoError(t, yaml.Unmarshal([]byte(text), object))
	return object
}

// fakeLists has the items of each served list as YAML, by path. Selectors have no effect.
type fakeLists map[string][]string

func newFakeLists() fakeLists {
	return fakeLists{
		"/api/v1/nodes":                    {"{metadata: {name: w-1}, status: {allocatable: {cpu: 4, example.com/gpu: 2}}}", "metadata: {name: w-2}"},
		"/apis/storage.k8s.io/v1/csinodes": {"{metadata: {name: w-2}, spec: {drivers: [{name: csi}]}}", "metadata: {name: gone}"},
		"/apis/apps/v1/daemonsets":         nil,
		"/apis/apps/v1/deployments":        nil,
		"/apis/apps/v1/statefulsets":       nil,
	}
}

// read answers a query from pages of two items, and counts the lists of pods. The broken path fails.
func (l fakeLists) read(t *testing.T, q workload.Query, broken string) (workload.View, int, error) {
	var podLists atomic.Int32
	servers := serve(t, newFakeCluster(t), func(w http.ResponseWriter, r *http.Request, _ http.Handler) bool {
		items, served := l[r.URL.Path]
		if !served {
			http.NotFound(w, r)
			return true
		}
		if r.URL.Path == broken {
			w.WriteHeader(http.StatusServiceUnavailable)
			return true
		}
		from, _ := strconv.Atoi(r.URL.Query().Get("continue"))
		if from == 0 && strings.HasSuffix(r.URL.Path, "/pods") {
			podLists.Add(1)
		}
		var page []any
		for _, item := range items[from:min(from+2, len(items))] {
			page = append(page, fromYAML[any](t, item))
		}
		meta := map[string]string{}
		if from+2 < len(items) {
			meta["continue"] = strconv.Itoa(from + 2)
		}
		answer(w, map[string]any{"metadata": meta, "items": page})
		return true
	})
	view, err := servers.client(t).Workloads(t.Context(), q)
	return view, int(podLists.Load()), err
}

func databasePod(name, status string) string {
	return "{metadata: {namespace: shop, name: " + name +
		", ownerReferences: [{apiVersion: postgresql.cnpg.io/v1, kind: Cluster, name: db, controller: true}]}, status: {" + status + "}}"
}

func TestWorkloads_DevicesInAnyVersion(t *testing.T) {
	for _, version := range []string{"v1", "v1beta2", "v1beta1", "none"} {
		lists := newFakeLists()
		lists["/apis/resource.k8s.io/"+version+"/resourceslices"] = []string{
			"spec: {driver: dra, nodeName: w-1, pool: {name: a, generation: 1}, devices: [{}, {}, {}, {}]}",
			"spec: {driver: dra, nodeName: w-1, pool: {name: a, generation: 2}, devices: [{}, {}]}",
			"spec: {driver: dra, nodeName: w-1, pool: {name: a, generation: 1}, devices: [{}]}",
			"spec: {driver: dra, nodeName: w-1, pool: {name: a, generation: 2}, devices: [{}]}",
			"spec: {driver: dra, pool: {name: b}, devices: [{nodeName: w-2}, {basic: {nodeName: w-2}}, {allNodes: true}]}",
		}
		want := map[string]workload.Node{
			"w-1": {Devices: map[string]int64{"example.com/gpu": 2}},
			"w-2": {Devices: map[string]int64{}, Drivers: []string{"csi"}},
		}
		if version != "none" {
			want["w-1"].Devices["dra"] = 3
			want["w-2"].Devices["dra"] = 2
		}
		view, _, err := lists.read(t, workload.Query{Cluster: true}, "")
		require.NoError(t, err)
		require.Equal(t, want, view.Nodes, version)
	}
}

func TestWorkloads_CountsAllPodsOfAnOperator(t *testing.T) {
	db := workload.Ref{Kind: databaseKind, Name: "shop/db"}
	lists := newFakeLists()
	pods := []string{databasePod("db-1", readyStatus), databasePod("db-2", "phase: Failed"), databasePod("db-3", readyStatus), databasePod("db-4", "phase: Pending")}
	lists["/api/v1/pods"] = pods[:2]
	lists["/api/v1/namespaces/shop/pods"] = pods
	lists["/apis/apps/v1/deployments"] = []string{"metadata: {namespace: shop, name: elsewhere}"}
	lists[slicesPath] = nil
	q := workload.Query{Nodes: []string{"w-1", "gone"}}
	view, _, err := lists.read(t, q, "")
	require.NoError(t, err)
	require.Len(t, view.Nodes, 1)
	require.True(t, view.Nodes["w-1"].Pods[1].Ended)
	require.Equal(t, map[workload.Ref]workload.Owner{db: {Desired: 3, Ready: 2, Missing: 1}}, view.Owners)

	q.Owners = []workload.Ref{db, db, {Kind: databaseKind, Name: "shop/gone"}, {Kind: workload.Deployment, Name: "gone/gone"}}
	view, podLists, err := lists.read(t, q, "")
	require.NoError(t, err)
	require.Equal(t, 2, podLists)
	unready := []workload.Pod{{Owner: db, Name: "db-4", Cause: "it is pending"}}
	ended := []workload.Pod{{Owner: db, Name: "db-2", Leaving: true, Ended: true, Cause: "it is failed"}}
	require.Equal(t, map[workload.Ref]workload.Owner{db: {Desired: 3, Ready: 2, Missing: 1, Unready: unready, Ended: ended}}, view.Owners)

	for path := range lists {
		_, _, err := lists.read(t, q, path)
		require.ErrorIs(t, err, ErrUnavailable, path)
	}
}

func TestWorkloads_ChoosesTheCheapestLists(t *testing.T) {
	for name, test := range map[string]struct{ owners, namespaces, otherPods, want int }{
		"few owners in a large namespace": {3, 1, 1000, 3},
		"many owners in two namespaces":   {60, 2, 1000, 2},
		"many namespaces":                 {30, 30, 1000, 1},
		"a small part of a large cluster": {30, 30, 30000, 30},
	} {
		const path, deployment = "/apis/apps/v1/deployments", "{metadata: {namespace: %s, name: app%d}, spec: {replicas: %d}}"
		lists := newFakeLists()
		lists["/api/v1/pods"] = nil
		lists[path] = []string{fmt.Sprintf(deployment, "ns0", test.owners, test.otherPods)}
		var q workload.Query
		for n := range test.owners {
			namespace := fmt.Sprint("ns", n%test.namespaces)
			lists["/api/v1/namespaces/"+namespace+"/pods"] = nil
			lists[path] = append(lists[path], fmt.Sprintf(deployment, namespace, n, 2))
			q.Owners = append(q.Owners, workload.Ref{Kind: workload.Deployment, Name: fmt.Sprint(namespace, "/app", n)})
		}
		_, podLists, err := lists.read(t, q, "")
		require.NoError(t, err)
		require.Equal(t, test.want, podLists, name)
	}
}

func TestWorkloads_ScalingIsNoUpdate(t *testing.T) {
	scaled := "{metadata: {generation: 2}, spec: {replicas: 4}, status: {observedGeneration: 1, replicas: 3, updatedReplicas: 3}}"
	require.False(t, deploymentOwner(fromYAML[appsv1.Deployment](t, scaled)).Updating)
	require.True(t, deploymentOwner(fromYAML[appsv1.Deployment](t, "status: {replicas: 3, updatedReplicas: 1}")).Updating)
	updating := func(desired int, revision string) bool {
		const set = "{spec: {replicas: %d}, status: {replicas: 3, updatedReplicas: 2, currentRevision: a, updateRevision: %s}}"
		return statefulSetOwner(fromYAML[appsv1.StatefulSet](t, fmt.Sprintf(set, desired, revision))).Updating
	}
	require.True(t, updating(3, "b"))
	require.False(t, updating(3, "a"), "a pod is evicted")
	require.False(t, updating(2, "b"), "OnDelete never advances the current revision")

	digest := func(annotations string) string {
		return templateDigest(*fromYAML[corev1.PodTemplateSpec](t, "metadata: {annotations: "+annotations+"}"))
	}
	require.Equal(t, digest("null"), digest("{kubectl.kubernetes.io/restartedAt: now}"))
	require.NotEqual(t, digest("null"), digest("{checksum: a}"))
}

func TestWorkloads_RestartsDoNotHideAPodThatIsDown(t *testing.T) {
	down := workload.Pod{Name: "down"}
	kept := keepUnready(slices.Repeat([]workload.Pod{{Ready: true}}, maxUnready), down)
	require.Len(t, kept, maxUnready)
	require.Contains(t, kept, down)
}

func TestWorkloads_Images(t *testing.T) {
	images := usedImages{}
	for _, pod := range []string{
		"{spec: {containers: [{image: a/large}, {image: busybox}, {image: 'r:5000/a:1@sha256:1'}, {image: 'r:5000/b'}]}, status: {phase: Running}}",
		"{spec: {imagePullSecrets: [{name: s}], containers: [{image: private.example/a}]}, status: {phase: Running}}",
		"{spec: {containers: [{image: private.example/a}, {image: local.example/a, imagePullPolicy: Never}]}, status: {phase: Running}}",
		"{spec: {containers: [{image: pending.example/a}]}, status: {phase: Pending}}",
		"{spec: {containers: [{image: waiting.example/a}]}, status: {phase: Running, containerStatuses: [{state: {waiting: {}}}]}}",
	} {
		images.add(fromYAML[corev1.Pod](t, pod))
	}
	stored := []corev1.ContainerImage{{Names: []string{"docker.io/a/large:latest", "r:5000/a@sha256:1"}, SizeBytes: 9}, {Names: []string{"r:5000/b:latest"}, SizeBytes: 1}}
	require.Equal(t, map[string]string{"docker.io": "docker.io/library/busybox:latest", "r:5000": "r:5000/b:latest"}, images.smallest(stored))
}

func TestWorkloads_WarningIsStable(t *testing.T) {
	events := fromYAML[[]corev1.Event](t, `
- {firstTimestamp: '2026-01-01T00:00:00Z', lastTimestamp: '2026-01-01T00:09:00Z', message: repeated}
- {firstTimestamp: '2026-01-01T00:01:00Z', message: '(combined from similar events): sandbox "`+strings.Repeat("a1", 32)+`": no address'}
- {firstTimestamp: '2026-01-01T00:02:00Z', message: 'Error: ImagePullBackOff'}`)
	require.Equal(t, "sandbox: no address", newestWarning(*events))
}

func TestWorkloads_QuotesWhyPodsAreNotCreated(t *testing.T) {
	const refusal = `'Error creating: pods "web-x7k2p" is forbidden: violates PodSecurity "restricted:latest"'`
	lists := newFakeLists()
	lists["/apis/apps/v1/deployments"] = []string{"{metadata: {namespace: shop, name: web}, status: {conditions: [{type: ReplicaFailure, status: 'True', message: " + refusal + "}]}}"}
	lists["/apis/apps/v1/daemonsets"] = []string{"{metadata: {namespace: shop, name: agent, uid: a}, status: {desiredNumberScheduled: 1}}"}
	lists["/apis/apps/v1/statefulsets"] = []string{"metadata: {namespace: shop, name: db, uid: b}"}
	lists["/api/v1/namespaces/shop/events"] = []string{"{reason: FailedCreate, message: " + refusal + "}"}
	lists["/api/v1/namespaces/shop/pods"] = nil
	owners := []workload.Ref{{Kind: workload.Deployment, Name: "shop/web"}, {Kind: workload.DaemonSet, Name: "shop/agent"}, {Kind: workload.StatefulSet, Name: "shop/db"}}
	view, _, err := lists.read(t, workload.Query{Owners: owners}, "")
	require.NoError(t, err)
	for _, ref := range owners {
		require.Equal(t, `violates PodSecurity "restricted:latest"`, view.Owners[ref].Refusal, ref.Kind)
	}
}

func TestWorkloads_SpareImage(t *testing.T) {
	used := usedImages{"a.example.com/one:1": false, "a.example.com/two:1": false, "b.example.com/only:1": false, "b.example.com/private:1": true}
	require.Equal(t, map[string]string{"a.example.com": "a.example.com/two:1"}, used.spares(used.smallest(nil), nil))
}
