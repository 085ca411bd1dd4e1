package kube

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"ichor.maesh.dev/problem/display"
)

func TestCiliumShortfall(t *testing.T) {
	installed := metav1.NewTime(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC))
	later := metav1.NewTime(installed.Add(time.Hour))
	wrote := func(key string) []metav1.ManagedFieldsEntry {
		return []metav1.ManagedFieldsEntry{{Time: &later, FieldsV1: metav1.NewFieldsV1(`{"f:data":{"f:` + key + `":{}}}`)}}
	}
	for _, c := range []struct {
		want   string
		change func(*cilium)
	}{
		{"^$", func(*cilium) {}},
		{"^$", func(c *cilium) { c.config.Data[ciliumReplacement] = "strict" }},
		{"^$", func(c *cilium) { c.config.ManagedFields = wrote("debug") }},
		{"no DaemonSet named cilium", func(c *cilium) { c.daemonSet = nil }},
		{"kubeProxyReplacement=true", func(c *cilium) { c.config.Data[ciliumReplacement] = "false" }},
		{"k8sServiceHost", func(c *cilium) { c.daemonSet.Spec.Template.Spec.Containers = nil }},
		{"not finished rolling out", func(c *cilium) { c.daemonSet.Generation++ }},
		{"not finished rolling out", func(c *cilium) { c.daemonSet.Status.DesiredNumberScheduled++ }},
		{"no ready pod on w-1;", func(c *cilium) { c.nodes = append(c.nodes, Node{Name: "w-1"}) }},
		{"no ready pod on cp-1;", func(c *cilium) { c.pods[0].Status.Conditions[0].Status = corev1.ConditionFalse }},
		{"no ready pod on cp-1;", func(c *cilium) { c.pods[0].DeletionTimestamp = &later }},
		{"no ready pod on cp-1;", func(c *cilium) { c.pods[0].OwnerReferences = nil }},
		{"on cp-1 are older than its config; run 'kubectl -n net rollout restart", func(c *cilium) { c.config.ManagedFields = wrote(ciliumReplacement) }},
	} {
		set := &appsv1.DaemonSet{ObjectMeta: metav1.ObjectMeta{Name: ciliumName, Namespace: "net", UID: "set"}}
		set.Spec.Template.Spec.Containers = []corev1.Container{{Env: []corev1.EnvVar{{Name: "KUBERNETES_SERVICE_HOST", Value: "localhost"}}}}
		found := cilium{
			daemonSet: set, nodes: []Node{{Name: "cp-1"}},
			config: &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{CreationTimestamp: installed}, Data: map[string]string{ciliumReplacement: "true"}},
			pods: []corev1.Pod{{
				ObjectMeta: metav1.ObjectMeta{CreationTimestamp: installed, OwnerReferences: []metav1.OwnerReference{{UID: "set", Controller: new(true)}}},
				Spec:       corev1.PodSpec{NodeName: "cp-1"},
				Status:     corev1.PodStatus{Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}},
			}},
		}
		c.change(&found)
		require.Regexp(t, c.want, display.Text(found.shortfall()))
	}
}
