package kube

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"runtime"
	"runtime/metrics"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kruntime "k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer/protobuf"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"

	"ichor.maesh.dev/kube/workload"
	"ichor.maesh.dev/test/support/cputime"
)

// benchPages holds the encoded replies for a cluster with 30 pods per Node, in Deployments of ten.
// Half of the pods share a namespace with an operator's database, so they are all listed.
func benchPages(b *testing.B, pods int) map[string][][]byte {
	replies, spec := map[string][][]byte{}, corev1.PodSpec{NodeName: "w-1", Containers: []corev1.Container{{Name: "main", Args: strings.Fields(strings.Repeat("--some-flag=some-value ", 200))}}}
	add := func(path string, version schema.GroupVersion, object kruntime.Object) {
		var data bytes.Buffer
		require.NoError(b, scheme.Codecs.EncoderForVersion(protobuf.NewSerializer(scheme.Scheme, scheme.Scheme), version).Encode(object, &data))
		replies[path] = append(replies[path], data.Bytes())
	}
	next := func(end, count int) (meta metav1.ListMeta) {
		if end < count {
			meta.Continue = strconv.Itoa(end / pageSize)
		}
		return meta
	}
	addPods := func(path string, count int, owner func(int) metav1.OwnerReference) {
		for from := 0; from < count; from += pageSize {
			list := &corev1.PodList{ListMeta: next(from+pageSize, count)}
			for n := from; n < min(from+pageSize, count); n++ {
				list.Items = append(list.Items, corev1.Pod{Spec: spec, Status: corev1.PodStatus{Phase: corev1.PodRunning}, ObjectMeta: metav1.ObjectMeta{
					Namespace: "shop", Name: fmt.Sprint("pod-", n), Labels: map[string]string{appsv1.DefaultDeploymentUniqueLabelKey: "hash"},
					OwnerReferences: []metav1.OwnerReference{owner(n)}}})
			}
			add(path, corev1.SchemeGroupVersion, list)
		}
	}
	app := func(n int) metav1.OwnerReference {
		return metav1.OwnerReference{APIVersion: "apps/v1", Kind: "ReplicaSet", Name: fmt.Sprintf("app%d-hash", n), Controller: new(true)}
	}
	addPods("/api/v1/pods", 110, app)
	addPods("/api/v1/namespaces/shop/pods", pods/2, func(n int) metav1.OwnerReference {
		if n < 3 {
			return metav1.OwnerReference{APIVersion: "postgresql.cnpg.io/v1", Kind: "Cluster", Name: "db", Controller: new(true)}
		}
		return app(n / 10)
	})
	images := slices.Repeat([]corev1.ContainerImage{{Names: []string{"example.com/app:1", "example.com/app@sha256:" + strings.Repeat("a", 64)}}}, 50)
	for from, count := 0, pods/30; from < count; from += pageSize {
		nodes := &corev1.NodeList{ListMeta: next(from+pageSize, count)}
		drivers := &storagev1.CSINodeList{ListMeta: nodes.ListMeta}
		for n := from; n < min(from+pageSize, count); n++ {
			meta := metav1.ObjectMeta{Name: fmt.Sprint("w-", n)}
			nodes.Items = append(nodes.Items, corev1.Node{ObjectMeta: meta, Status: corev1.NodeStatus{Images: images}})
			drivers.Items = append(drivers.Items, storagev1.CSINode{ObjectMeta: meta, Spec: storagev1.CSINodeSpec{Drivers: []storagev1.CSINodeDriver{{Name: "csi"}}}})
		}
		add("/api/v1/nodes", corev1.SchemeGroupVersion, nodes)
		add("/apis/storage.k8s.io/v1/csinodes", storagev1.SchemeGroupVersion, drivers)
	}
	for from, count := 0, pods/10; from < count; from += pageSize {
		list := &appsv1.DeploymentList{ListMeta: next(from+pageSize, count)}
		for n := from; n < min(from+pageSize, count); n++ {
			namespace := []string{"shop", "other"}[2*n/count]
			list.Items = append(list.Items, appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: fmt.Sprint("app", n)},
				Spec: appsv1.DeploymentSpec{Replicas: new(int32(10)), Selector: &metav1.LabelSelector{}, Template: corev1.PodTemplateSpec{Spec: spec}}})
		}
		add("/apis/apps/v1/deployments", appsv1.SchemeGroupVersion, list)
	}
	add("/apis/apps/v1/daemonsets", appsv1.SchemeGroupVersion, &appsv1.DaemonSetList{})
	add("/apis/apps/v1/statefulsets", appsv1.SchemeGroupVersion, &appsv1.StatefulSetList{})
	return replies
}

func liveHeap() uint64 {
	sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	runtime.GC()
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

func BenchmarkWorkloads(b *testing.B) {
	for _, pods := range []int{3000, 30000} {
		b.Run(fmt.Sprint(pods, "_pods"), func(b *testing.B) {
			replies := benchPages(b, pods)
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				pages := replies[r.URL.Path]
				if pages == nil {
					http.NotFound(w, r)
					return
				}
				n, _ := strconv.Atoi(r.URL.Query().Get("continue"))
				w.Header().Set("Content-Type", kruntime.ContentTypeProtobuf)
				_, _ = w.Write(pages[n])
			}))
			defer server.Close()
			client := &Client{api: kubernetes.NewForConfigOrDie(&rest.Config{Host: server.URL, QPS: -1}), timeout: time.Minute}
			db := workload.Ref{Kind: databaseKind, Name: "shop/db"}
			query := workload.Query{Cluster: true, Nodes: []string{"w-1"}, Owners: []workload.Ref{db}}
			for n := range 110 {
				query.Owners = append(query.Owners, workload.Ref{Kind: workload.Deployment, Name: fmt.Sprint("shop/app", n)})
			}
			read := func() {
				view, err := client.Workloads(b.Context(), query)
				require.NoError(b, err)
				require.Len(b, view.Owners, pods/10+1)
				require.Len(b, view.Nodes, pods/30)
				require.Len(b, view.Owners[db].Unready, 3)
			}
			report := cputime.Of(b)
			for b.Loop() {
				read()
			}
			report()
			b.ReportMetric(peakHeap(read), "MiB")
		})
	}
}

// peakHeap returns by how many MiB the live heap grows at most while work runs.
func peakHeap(work func()) float64 {
	before, done := liveHeap(), make(chan struct{})
	go func() { defer close(done); work() }()
	for peak := before; ; peak = max(peak, liveHeap()) {
		select {
		case <-done:
			return float64(peak-before) / (1 << 20)
		default:
		}
	}
}
