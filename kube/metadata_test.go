package kube

import (
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestMetadataPatch(t *testing.T) {
	node := &corev1.Node{
		ObjectMeta: metav1.ObjectMeta{
			UID: "uid", ResourceVersion: "7",
			Labels:      map[string]string{"old": "1", "foreign": "1"},
			Annotations: map[string]string{talosTaints: `["gpu","other"]`},
		},
		Spec: corev1.NodeSpec{Taints: []corev1.Taint{
			{Key: "gpu", Value: "a", Effect: "NoSchedule"}, {Key: "old", Effect: "NoExecute"}, {Key: "foreign", Effect: "NoSchedule"},
		}},
	}
	body, err := metadataPatch{set: []string{"role=", "gpu=b:NoSchedule"}, remove: []string{"old=1", "old:NoExecute"}}.body(node)
	require.NoError(t, err)
	require.JSONEq(t, `{
		"metadata": {"uid": "uid", "resourceVersion": "7", "labels": {"old": null, "role": ""},
			"annotations": {"talos.dev/owned-taints": "[\"other\"]"}},
		"spec": {"taints": [{"key": "gpu", "value": "b", "effect": "NoSchedule"}, {"key": "foreign", "effect": "NoSchedule"}]}
	}`, string(body))
}
