package kubetest

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/test/kube/harness"
)

func previewedDrain(t *testing.T, w *world) {
	namespace := w.namespace(t, "preview")
	kubelet := w.inPool(t, "preview", 1)
	w.deployment(t, namespace, "preview", 1)
	w.budget(t, namespace, "preview", 0, 1)
	guarded := w.podsOn(t, namespace, "preview-1")[0]
	w.lonelyPod(t, namespace, "lonely", "preview-1", func(*corev1.Pod) {})
	client := w.client(t)
	preview := func(force bool) kube.Drain {
		refused, err := client.PreviewDrain(within(t), w.node(t, "preview-1"), force)
		require.NoError(t, err)
		return refused
	}

	refused := preview(false)
	require.Len(t, refused.Blocked, 1)
	require.Contains(t, refused.Blocked[0], "preview/lonely has no controller")
	require.Len(t, refused.Left, 1, "a pod without a controller hides no other")
	require.Contains(t, refused.Left[0].Advice, "relax PodDisruptionBudget preview/keep")

	kubelet.Stop() // It would make the pod ready again.
	crash := `{"status": {"conditions": [{"type": "Ready", "status": "False"}],
		"containerStatuses": [{"name": "` + guarded.Spec.Containers[0].Name + `", "state": {"waiting": {"reason": "CrashLoopBackOff"}}}]}}`
	_, err := w.api.CoreV1().Pods(namespace).Patch(t.Context(), guarded.Name, types.MergePatchType, []byte(crash), metav1.PatchOptions{}, "status")
	require.NoError(t, err)
	harness.Eventually(t, "the budget counts the crash", func() error {
		refused = preview(true)
		if len(refused.Left) == 0 || refused.Left[0].Budgets[0].Healthy > 0 {
			return errors.New(refused.Sentence())
		}
		return nil
	})
	require.Contains(t, refused.Sentence(), guarded.Name+" is not ready (CrashLoopBackOff) and is blocked by PodDisruptionBudget preview/keep")
	require.Contains(t, refused.Left[0].Advice, "set unhealthyPodEvictionPolicy: AlwaysAllow")
	require.NotContains(t, refused.Left[0].Advice, "replica")

	allow := `{"spec": {"unhealthyPodEvictionPolicy": "` + string(policyv1.AlwaysAllow) + `"}}`
	_, err = w.api.PolicyV1().PodDisruptionBudgets(namespace).Patch(t.Context(), "keep", types.MergePatchType, []byte(allow), metav1.PatchOptions{})
	require.NoError(t, err)
	require.True(t, preview(true).Done(), "the advice works")

	require.False(t, w.node(t, "preview-1").Unschedulable)
	pods := w.podsOn(t, namespace, "preview-1")
	require.Len(t, pods, 2)
	for _, pod := range pods {
		require.Nil(t, pod.DeletionTimestamp, "a dry run has evicted %s", pod.Name)
	}
}
