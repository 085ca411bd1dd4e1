package kubetest

import (
	"errors"
	"fmt"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	applyv1 "k8s.io/client-go/applyconfigurations/core/v1"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/schema/initialmanifest"
	"ichor.maesh.dev/test/kube/harness"
	"ichor.maesh.dev/test/support/helmtest"
	"ichor.maesh.dev/test/support/tier"
	"ichor.maesh.dev/test/talossim"
)

const standInChart = "testdata/cni"

// releaseFiles returns what 'ichor manifests add' writes for the chart.
func releaseFiles(t *testing.T) func(fstest.MapFS, []sealed.Recipient) {
	rendered, err := helmtest.Run(t, "template", "cni", standInChart, "--namespace", "kube-system", "--include-crds")
	require.NoError(t, err)
	objects, err := initialmanifest.Parse("chart", []byte(rendered))
	require.NoError(t, err)
	objects, _ = initialmanifest.ForRelease(objects, nil, "kube-system", "cni")
	return func(files fstest.MapFS, recipients []sealed.Recipient) {
		plain, secrets := initialmanifest.Split(objects)
		text, err := initialmanifest.Encode(plain)
		require.NoError(t, err)
		files["cni.yaml"] = &fstest.MapFile{Data: text, Mode: 0o644}
		text, err = initialmanifest.Encode(secrets)
		require.NoError(t, err)
		text, err = sealed.Seal(recipients, text)
		require.NoError(t, err)
		files["cni.age"] = &fstest.MapFile{Data: text, Mode: 0o644}
	}
}

func newObject(t *testing.T, document string) kube.NewObject {
	return kube.NewObject{Object: selected(t, document).Selected[0], Namespace: "kube-system", FieldManager: "kubectl"}
}

func TestDayOne(t *testing.T) {
	t.Parallel()
	tier.Program(t, "helm")
	const endpoint = "127.0.75.169"
	w := withSecrets(t)
	farm, err := talossim.Start(t.Context(), talossim.Options{Dir: t.TempDir(), First: "127.0.75.160", ControlPlanes: 1, Workers: 1, TimeScale: 20, ForeignKubernetes: true})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, farm.Close()) })
	simulated := harness.StartSimulated(t, farm, w.secrets, endpoint)
	w.api, w.servers, w.addFiles = simulated.API, []string{simulated.Endpoint}, releaseFiles(t)
	a := startAgent(t, w, farm, endpoint, 1, "  network: {cni: none, kubeProxy: false}\n  initialManifests: [{file: cni.yaml}, {file: cni.age}]\n")
	harness.Eventually(t, "the cluster is Ready", func() error {
		if report := a.agent.Report(); len(report.Clusters) == 0 || !report.Clusters[0].Ready.Status {
			return errors.New(findingsOf(report))
		}
		return nil
	})
	client, daemonSets := w.client(t), w.api.AppsV1().DaemonSets("kube-system")
	require.Equal(t, fact.Yes, w.node(t, "w-1").Ready)
	kubeconfig := w.kubeconfig(t, simulated.Endpoint)
	upgrade := func(t *testing.T, values string) {
		_, err := helmtest.Run(t, "upgrade", "--install", "cni", standInChart, "--kubeconfig", kubeconfig, "--namespace", "kube-system", "--set", values)
		require.NoError(t, err)
	}

	t.Run("Helm takes over and changes fields", func(t *testing.T) {
		before, err := daemonSets.Get(t.Context(), "cilium", metav1.GetOptions{})
		require.NoError(t, err)
		upgrade(t, "tag=v2,kubeProxyReplacement=false")
		after, err := daemonSets.Get(t.Context(), "cilium", metav1.GetOptions{})
		require.NoError(t, err)
		require.Equal(t, before.UID, after.UID)
		require.Equal(t, "example.com/cni:v2", after.Spec.Template.Spec.Containers[0].Image)
	})
	t.Run("a successor can remove a field", func(t *testing.T) {
		for tool, manager := range map[string]string{"flux": "helm-controller", "argocd": "argocd-controller"} {
			objects, err := initialmanifest.Parse("chart", []byte(configMap(tool, "first")))
			require.NoError(t, err)
			o := objects[0]
			require.NoError(t, initialmanifest.SetSuccessor(objects, tool, true))
			o.SetHelmRelease("default", tool)
			_, err = client.CreateObject(within(t), kube.NewObject{Object: o.Unstructured, Namespace: o.DefaultedNamespace(), FieldManager: o.FieldManager()})
			require.NoError(t, err)
			live, err := w.api.CoreV1().ConfigMaps("default").Apply(t.Context(), applyv1.ConfigMap(tool, "default"), metav1.ApplyOptions{FieldManager: manager})
			require.NoError(t, err)
			require.Empty(t, live.Data, tool)
			require.Empty(t, live.Annotations, tool)
		}
	})
	t.Run("an existing object is not changed", func(t *testing.T) {
		created, err := client.CreateObject(within(t), newObject(t, configMap("late", "first")))
		require.True(t, created, err)
		created, err = client.CreateObject(within(t), newObject(t, configMap("late", "second")))
		require.NoError(t, err)
		require.False(t, created)
		live, err := w.api.CoreV1().ConfigMaps("kube-system").Get(t.Context(), "late", metav1.GetOptions{})
		require.NoError(t, err)
		require.Equal(t, "first", live.Data["key"])
	})
	t.Run("rejections and waits", func(t *testing.T) {
		for document, want := range map[string]string{
			"{apiVersion: v1, kind: ConfigMap, metadata: {name: a}, dta: {}}":                      "rejected: .*dta: field not declared",
			"{apiVersion: v1, kind: Service, metadata: {name: a}, spec: {ports: [{port: 99999}]}}": "rejected: .*99999",
			"{apiVersion: v1, kind: Secret, metadata: {name: a}, data: {a: 1234567}}":              "rejected: it has an unknown field, or a value",
			"{apiVersion: v1, kind: Secret, metadata: {name: a}, data: {1234567 !: YQ==}}":         "rejected: 422",
			"{apiVersion: example.com/v2, kind: Pool, metadata: {name: a}}":                        "^the API does not serve this kind",
		} {
			o := newObject(t, document)
			o.Confidential = o.Object.GetKind() == "Secret"
			_, err := client.CreateObject(within(t), o)
			if _, rejected := errors.AsType[*kube.RejectedError](err); rejected {
				err = fmt.Errorf("rejected: %w", err)
			}
			require.Regexp(t, want, err)
		}
		o := newObject(t, configMap("a", "b"))
		o.Namespace = "later"
		_, err := client.CreateObject(within(t), o)
		require.EqualError(t, err, "the namespace later does not exist")
	})
	t.Run("kube-proxy is needed until Cilium replaces it", func(t *testing.T) {
		_, err := client.CreateObject(within(t), newObject(t, `{apiVersion: apps/v1, kind: DaemonSet, metadata: {name: kube-proxy},
  spec: {selector: {matchLabels: {a: b}}, template: {metadata: {labels: {a: b}}, spec: {containers: [{name: a, image: a}]}}}}`))
		require.NoError(t, err)
		proxy, err := client.KubeProxy(within(t))
		require.NoError(t, err)
		require.Contains(t, proxy.Needed, "kubeProxyReplacement=true")
		upgrade(t, "tag=v3")
		harness.Eventually(t, "the new pods", func() error {
			if proxy, err = client.KubeProxy(within(t)); err == nil && proxy.Needed != "" {
				err = errors.New(proxy.Needed)
			}
			return err
		})
		const inventory = "talos-bootstrap-manifests-inventory"
		_, err = client.CreateObject(within(t), newObject(t, "{apiVersion: v1, kind: ConfigMap, metadata: {name: "+inventory+"}, "+
			"data: {kube-system_kube-proxy_apps_DaemonSet: '', kube-system_coredns_apps_Deployment: ''}}"))
		require.NoError(t, err)
		require.ErrorIs(t, client.DeleteKubeProxy(within(t), "another"), kube.ErrChanged)
		require.NoError(t, client.DeleteKubeProxy(within(t), proxy.UID))
		proxy, err = client.KubeProxy(within(t))
		require.NoError(t, err)
		require.Zero(t, proxy)
		applied, err := w.api.CoreV1().ConfigMaps("kube-system").Get(t.Context(), inventory, metav1.GetOptions{})
		require.NoError(t, err)
		require.Equal(t, map[string]string{"kube-system_coredns_apps_Deployment": ""}, applied.Data, "Talos must be able to create it again")
	})
}
