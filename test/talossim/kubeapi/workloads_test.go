package kubeapi_test

import (
	"crypto/tls"
	"testing"

	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	resourcev1 "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/kube/workload"
)

func TestServesTheWorkloadCheck(t *testing.T) {
	b := newBench(t, "127.0.76.61", clock.RealClock{})
	b.node("w-1", nil)
	meta := metav1.ObjectMeta{Name: "a"}
	_, err := b.AppsV1().Deployments("default").Create(t.Context(), &appsv1.Deployment{ObjectMeta: meta}, metav1.CreateOptions{})
	require.NoError(t, err)
	spec := resourcev1.ResourceSliceSpec{Driver: "gpu", NodeName: new("w-1"), Devices: []resourcev1.Device{{Name: "a"}}}
	_, err = b.ResourceV1().ResourceSlices().Create(t.Context(), &resourcev1.ResourceSlice{ObjectMeta: meta, Spec: spec}, metav1.CreateOptions{})
	require.NoError(t, err)

	config := b.config("ichor", "system:masters")
	client, err := kube.New(kube.Options{Servers: []string{config.Host}, CA: config.CAData,
		Certificate: func() (tls.Certificate, error) { return tls.X509KeyPair(config.CertData, config.KeyData) }})
	require.NoError(t, err)
	ref := workload.Ref{Kind: workload.Deployment, Name: "default/a"}
	view, err := client.Workloads(t.Context(), workload.Query{Cluster: true, Nodes: []string{"w-1"}, Owners: []workload.Ref{ref}, Manager: true})
	require.NoError(t, err)
	require.Equal(t, map[string]int64{"gpu": 1}, view.Nodes["w-1"].Devices)
	require.Equal(t, 1, view.Owners[ref].Ready)
}
