package kube

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"runtime"
	"runtime/metrics"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kruntime "k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer/protobuf"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"

	"ichor.maesh.dev/internal/testing/cputime"
	"ichor.maesh.dev/internal/workload"
)

// benchPages holds the encoded replies for a cluster. Half of its pods belong to one Deployment that lacks a
// replica, so they are all listed. The others are in Deployments of ten.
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
	addPods := func(path string, count int, owner func(int) int) {
		for from := 0; from < count; from += pageSize {
			list := &corev1.PodList{ListMeta: next(from+pageSize, count)}
			for n := from; n < min(from+pageSize, count); n++ {
				list.Items = append(list.Items, corev1.Pod{Spec: spec, Status: corev1.PodStatus{Phase: corev1.PodRunning}, ObjectMeta: metav1.ObjectMeta{
					Namespace: "shop", Name: fmt.Sprint("pod-", n), Labels: map[string]string{appsv1.DefaultDeploymentUniqueLabelKey: "hash"},
					OwnerReferences: []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: "ReplicaSet", Name: fmt.Sprintf("app%d-hash", owner(n)), Controller: new(true)}}}})
			}
			add(path, corev1.SchemeGroupVersion, list)
		}
	}
	addPods("/api/v1/pods", 110, func(n int) int { return n })
	addPods("/api/v1/namespaces/shop/pods", pods/2, func(int) int { return 0 })
	for from, count := 0, pods/20; from < count; from += pageSize {
		list := &appsv1.DeploymentList{ListMeta: next(from+pageSize, count)}
		for n := from; n < min(from+pageSize, count); n++ {
			list.Items = append(list.Items, appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: fmt.Sprint("app", n)},
				Spec: appsv1.DeploymentSpec{Selector: &metav1.LabelSelector{}, Template: corev1.PodTemplateSpec{Spec: spec}}})
		}
		add("/apis/apps/v1/deployments", appsv1.SchemeGroupVersion, list)
	}
	add("/apis/apps/v1/daemonsets", appsv1.SchemeGroupVersion, &appsv1.DaemonSetList{})
	add("/apis/apps/v1/statefulsets", appsv1.SchemeGroupVersion, &appsv1.StatefulSetList{})
	add("/api/v1/nodes/w-1", corev1.SchemeGroupVersion, &corev1.Node{})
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
			read := func() {
				view, err := client.Workloads(b.Context(), workload.Query{Nodes: []string{"w-1"}, Owners: []workload.Ref{{Kind: workload.Deployment, Name: "shop/app0"}}})
				require.NoError(b, err)
				require.Len(b, view.Owners, 110)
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
