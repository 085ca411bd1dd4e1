package kubetest

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/yaml"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/test/kube/harness"
)

func selected(t *testing.T, documents ...string) (m kube.Manifests) {
	for _, document := range documents {
		o := &unstructured.Unstructured{}
		require.NoError(t, yaml.Unmarshal([]byte(document), o))
		m.Selected = append(m.Selected, o)
	}
	return m
}

func configMap(name, value string) string {
	return fmt.Sprintf("{apiVersion: v1, kind: ConfigMap, metadata: {name: %s, labels: {app.kubernetes.io/managed-by: Helm}}, data: {key: %s}}", name, value)
}

func TestManifests(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "127.0.75.170")
	client, configMaps := w.client(t), w.api.CoreV1().ConfigMaps("default")
	value := func(name string) string {
		found, err := configMaps.Get(t.Context(), name, metav1.GetOptions{})
		require.NoError(t, err)
		return found.Data["key"]
	}
	edit := func(name, manager, patch string) {
		_, err := configMaps.Patch(t.Context(), name, types.MergePatchType, []byte(patch), metav1.PatchOptions{FieldManager: manager})
		require.NoError(t, err)
	}
	inventory := func() (*corev1.ConfigMap, error) {
		return w.api.CoreV1().ConfigMaps("kube-system").Get(t.Context(), "talos-bootstrap-manifests-inventory", metav1.GetOptions{})
	}

	t.Run("a preview writes nothing", func(t *testing.T) {
		// As Talos 1.12 creates it.
		_, err := configMaps.Create(t.Context(), &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: "plain"}, Data: map[string]string{"key": "first"}}, metav1.CreateOptions{FieldManager: "talos"})
		require.NoError(t, err)
		report, err := client.PreviewManifests(within(t), selected(t, configMap("plain", "old"), configMap("gone", "old")))
		require.NoError(t, err)
		require.Equal(t, []string{"ConfigMap/default/gone (deleted)"}, report.Edits)
		require.Equal(t, "first", value("plain"))
		_, err = inventory()
		require.True(t, apierrors.IsNotFound(err))
	})
	t.Run("other tools, edits and leftovers", func(t *testing.T) {
		all := func(value string) kube.Manifests {
			var documents []string
			for _, name := range []string{"plain", "helm", "flux", "argo", "user", "gone"} {
				documents = append(documents, configMap(name, value))
			}
			return selected(t, documents...)
		}
		_, err := client.SyncManifests(within(t), all("old"))
		require.NoError(t, err)
		edit("plain", "kubectl-edit", `{"data": {"key": "edited", "added": "kept"}}`)
		edit("helm", "helm", `{"metadata": {"annotations": {"meta.helm.sh/release-name": "cni"}}}`)
		edit("flux", "kustomize-controller", `{"metadata": {"labels": {"kustomize.toolkit.fluxcd.io/name": "cni"}}}`)
		edit("argo", "argocd-controller", `{"metadata": {"labels": {"app.kubernetes.io/instance": "cni"}}}`)

		next := all("new")
		next.Selected, next.Others = next.Selected[:4], next.Selected[4:5]
		report, err := client.PreviewManifests(within(t), next)
		require.NoError(t, err)
		require.Equal(t, []string{"ConfigMap/default/plain (.data.key)"}, report.Edits)
		report, err = client.SyncManifests(within(t), next)
		require.NoError(t, err)
		require.Equal(t, kube.ManifestReport{Leftovers: []string{"ConfigMap/default/gone"},
			Skipped: []string{"ConfigMap/default/helm (Helm)", "ConfigMap/default/flux (Flux)", "ConfigMap/default/argo (Argo CD)"}}, report)
		require.Equal(t, "new", value("plain"))
		for _, name := range []string{"helm", "flux", "argo", "user", "gone"} {
			require.Equal(t, "old", value(name), name)
		}
		applied, err := inventory()
		require.NoError(t, err)
		require.Len(t, applied.Data, 6)
	})
	t.Run("deleted objects", func(t *testing.T) {
		for _, name := range []string{"gone", "user"} {
			require.NoError(t, configMaps.Delete(t.Context(), name, metav1.DeleteOptions{}))
		}
		next := selected(t, configMap("plain", "unchecked"))
		next.Others, next.CheckOnly = selected(t, configMap("user", "a"), configMap("added", "a")).Selected, true
		report, err := client.SyncManifests(within(t), next)
		require.NoError(t, err)
		require.Equal(t, kube.ManifestReport{Missing: []string{"ConfigMap/default/user"}}, report)
		require.Equal(t, "new", value("plain"))
		applied, err := inventory()
		require.NoError(t, err)
		require.NotContains(t, applied.Data, "default_gone__ConfigMap")
		require.Contains(t, applied.Data, "default_user__ConfigMap")
	})
	t.Run("a changed ConfigMap restarts kube-proxy once", func(t *testing.T) {
		daemonSets := w.api.AppsV1().DaemonSets("kube-system")
		// No controller runs, so the test reports the rollout.
		sync := func(server string) (generation int64) {
			ctx, done := within(t), make(chan error, 1)
			go func() {
				_, err := client.SyncManifests(ctx, selected(t, configMap("kubeconfig-in-cluster, namespace: kube-system", server),
					`{apiVersion: apps/v1, kind: DaemonSet, metadata: {name: kube-proxy, namespace: kube-system}, spec: {selector: {matchLabels: {a: b}},
  template: {metadata: {labels: {a: b}}, spec: {containers: [{name: a, image: proxy}]}}}}`))
				done <- err
			}()
			harness.Eventually(t, "the sync", func() error {
				ended := len(done) > 0
				proxy, err := daemonSets.Get(ctx, "kube-proxy", metav1.GetOptions{})
				if err != nil || ended {
					generation = proxy.Generation
					return err
				}
				_, err = daemonSets.Patch(ctx, "kube-proxy", types.MergePatchType, fmt.Appendf(nil, `{"status": {"observedGeneration": %d, "desiredNumberScheduled": 1,
"currentNumberScheduled": 1, "updatedNumberScheduled": 1, "numberAvailable": 1, "numberReady": 1}}`, proxy.Generation), metav1.PatchOptions{}, "status")
				return errors.Join(err, errors.New("it has not ended"))
			})
			require.NoError(t, <-done)
			return generation
		}
		require.Equal(t, []int64{1, 1, 2, 2}, []int64{sync("a"), sync("a"), sync("b"), sync("b")})

		// The next sync is interrupted after it has updated the ConfigMap.
		_, err := client.SyncManifests(within(t), selected(t, configMap("kubeconfig-in-cluster, namespace: kube-system", "c"),
			"{apiVersion: apps/v1, kind: DaemonSet, metadata: {name: kube-proxy, namespace: kube-system}, spec: {minReadySeconds: -1}}"))
		require.Error(t, err)
		_, err = w.api.CoreV1().ConfigMaps("kube-system").Patch(t.Context(), "kubeconfig-in-cluster", types.MergePatchType, []byte(`{"data": {"key": "c"}}`), metav1.PatchOptions{})
		require.NoError(t, err)
		require.EqualValues(t, 3, sync("c"))
	})
	t.Run("kube-proxy's earlier ConfigMaps are leftovers only without it", func(t *testing.T) {
		const earlier = "kube-proxy-config-0123456789abcdef"
		_, err := client.SyncManifests(within(t), selected(t, configMap(earlier+", namespace: kube-system", "a")))
		require.NoError(t, err)
		next := selected(t, configMap("kube-proxy-config-fedcba9876543210, namespace: kube-system", "b"))
		report, err := client.SyncManifests(within(t), next)
		require.NoError(t, err)
		require.Contains(t, report.Leftovers, "ConfigMap/kube-system/"+earlier)
		next.Others = selected(t, "{apiVersion: apps/v1, kind: DaemonSet, metadata: {name: kube-proxy, namespace: kube-system}}").Selected
		report, err = client.SyncManifests(within(t), next)
		require.NoError(t, err)
		require.NotContains(t, report.Leftovers, "ConfigMap/kube-system/"+earlier)
		require.Contains(t, report.Leftovers, "ConfigMap/kube-system/kubeconfig-in-cluster")
	})
	t.Run("errors have no values", func(t *testing.T) {
		for _, fields := range []string{"metadata: {name: s}, stringData: {pin: 73917391}", "metadata: {name: s, labels: {a: '73917391!'}}"} {
			_, err := client.SyncManifests(within(t), selected(t, "{apiVersion: v1, kind: Secret, "+fields+"}"))
			require.ErrorContains(t, err, "Secret/default/s")
			require.NotContains(t, err.Error(), "73917391")
		}
	})
	t.Run("waits for workloads on running nodes", func(t *testing.T) {
		proxy := selected(t, `{apiVersion: apps/v1, kind: DaemonSet, metadata: {name: proxy}, spec: {selector: {matchLabels: {a: b}},
  template: {metadata: {labels: {a: b}}, spec: {containers: [{name: a, image: proxy}]}}}}`)
		ctx, done := within(t), make(chan error, 1)
		go func() { _, err := client.SyncManifests(ctx, proxy); done <- err }()
		harness.Eventually(t, "the DaemonSet", func() error {
			_, err := w.api.AppsV1().DaemonSets("default").Patch(ctx, "proxy", types.MergePatchType, []byte(`{"status": {"observedGeneration": 1,
"desiredNumberScheduled": 2, "currentNumberScheduled": 2, "updatedNumberScheduled": 1, "numberAvailable": 1, "numberReady": 1}}`), metav1.PatchOptions{}, "status")
			return err
		})
		require.Never(t, func() bool { return len(done) > 0 }, 2*time.Second, 100*time.Millisecond)
		require.Equal(t, fact.Unknown, w.plainNode(t, "off").Ready)
		require.NoError(t, <-done)
	})
	t.Run("a resource and its definition", func(t *testing.T) {
		pool := selected(t, "{apiVersion: example.com/v1, kind: Pool, metadata: {name: a}}",
			`{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: pools.example.com},
  spec: {group: example.com, scope: Cluster, names: {kind: Pool, plural: pools},
    versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]}}`)
		// go-kubernetes caches discovery, so it sees the new kind only when the agent retries.
		harness.Eventually(t, "the sync", func() error { _, err := client.SyncManifests(within(t), pool); return err })
	})
	t.Run("a missing namespace is named", func(t *testing.T) {
		_, err := client.SyncManifests(within(t), selected(t, configMap("a, namespace: absent", "a")))
		require.ErrorContains(t, err, `namespaces "absent" not found`)
	})
}
