package kubetest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"ichor.maesh.dev/test/support/helmtest"
	"ichor.maesh.dev/test/support/tier"
)

const inCluster = "inCluster.enabled=true,inCluster.cluster=prod"

// kubeconfig writes a kubeconfig for Helm.
func (w *world) kubeconfig(t *testing.T, server string) string {
	certificate, key := w.secrets.Issue(t, "helm", []string{"system:masters"})
	kubeconfig := filepath.Join(t.TempDir(), "kubeconfig")
	require.NoError(t, clientcmd.WriteToFile(clientcmdapi.Config{
		Clusters:       map[string]*clientcmdapi.Cluster{"test": {Server: server, CertificateAuthorityData: w.secrets.CA()}},
		AuthInfos:      map[string]*clientcmdapi.AuthInfo{"test": {ClientCertificateData: certificate, ClientKeyData: key}},
		Contexts:       map[string]*clientcmdapi.Context{"test": {Cluster: "test", AuthInfo: "test"}},
		CurrentContext: "test",
	}, kubeconfig))
	return kubeconfig
}

// The API server has no controllers here, so the test submits the pods for admission itself.
func TestChartInstalls(t *testing.T) {
	t.Parallel()
	tier.Program(t, "helm")
	w := newWorld(t, "127.0.131.1")
	kubeconfig := w.kubeconfig(t, w.server.URL())

	// Each namespace enforces the Pod Security level that it is named after.
	for level, upgrades := range map[string][]string{
		"restricted": {"shards=1", "shards=3,spool.storageClassName=fast,secret.files.tls-cert=tls.crt,nodeSelector.pool=ops," +
			"tolerations[0].operator=Exists,env[0].name=A,env[0].value=b,envFrom[0].secretRef.name=aws,imagePullSecrets[0].name=pull," +
			"podAnnotations.a=b,serviceAccount.annotations.a=b"},
		"privileged": {inCluster + ",shards=2"},
	} {
		_, err := w.api.CoreV1().Namespaces().Create(t.Context(), &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{
			Name: level, Labels: map[string]string{"pod-security.kubernetes.io/enforce": level},
		}}, metav1.CreateOptions{})
		require.NoError(t, err)
		for _, values := range upgrades {
			_, err := helmtest.Run(t, "upgrade", "--install", "ichor", helmtest.Chart, "--kubeconfig", kubeconfig,
				"--namespace", level, helmtest.Required, "--set", values)
			require.NoError(t, err)
			for _, template := range helmtest.Render(t, values).Pods(t) {
				template.Name = "agent"
				_, err := w.api.CoreV1().Pods(level).Create(t.Context(), &corev1.Pod{ObjectMeta: template.ObjectMeta, Spec: template.Spec},
					metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
				require.NoError(t, err, values)
			}
		}
	}
}

func TestChartDefaults(t *testing.T) {
	m := helmtest.Render(t)
	deployments := helmtest.Objects[appsv1.Deployment](t, m, "Deployment")
	require.Len(t, deployments, 1)
	require.EqualValues(t, 2, *deployments[0].Spec.Replicas)
	require.Equal(t, deployments[0].Spec.Selector, helmtest.Objects[policyv1.PodDisruptionBudget](t, m, "PodDisruptionBudget")[0].Spec.Selector)
	pod := m.Pods(t)[0]
	require.Subset(t, pod.Labels, helmtest.Objects[corev1.Service](t, m, "Service")[0].Spec.Selector)
	require.Equal(t, "256Mi", pod.Spec.Containers[0].Resources.Limits.Memory().String())
	require.Contains(t, pod.Spec.Containers[0].Env, corev1.EnvVar{Name: "GOMEMLIMIT", Value: "128MiB"})
	require.NotContains(t, m, "monitoring.coreos.com")
}

func TestChartOverrides(t *testing.T) {
	digest := "sha256:" + strings.Repeat("a", 64)
	agent := helmtest.Render(t, "image.digest="+digest, "resources.limits.memory=1.5Gi", "flags.path={a,b}",
		"secret.files.token-file=null,flags.listen-public=true").Pods(t)[0].Spec.Containers[0]
	require.Equal(t, "registry.example.com/ichor@"+digest, agent.Image)
	require.Contains(t, agent.Env, corev1.EnvVar{Name: "GOMEMLIMIT", Value: "1088MiB"})
	require.Subset(t, agent.Args, []string{"--path=a", "--path=b", "--listen-public=true"})
	require.NotContains(t, strings.Join(agent.Args, " "), "--token-file")
}

func TestChartInCluster(t *testing.T) {
	sets := helmtest.Objects[appsv1.DaemonSet](t, helmtest.Render(t, inCluster, "shards=2"), "DaemonSet")
	require.Len(t, sets, 2)
	for shard, set := range sets {
		pod := set.Spec.Template.Spec
		require.True(t, pod.HostNetwork)
		require.Equal(t, corev1.DNSDefault, pod.DNSPolicy)
		require.EqualValues(t, 4246+shard, pod.Containers[0].Ports[0].ContainerPort)
	}
}

// Flux leaves symbolic links out of the archive that it makes of a Git repository.
func TestChartHasNoLinks(t *testing.T) {
	require.NoError(t, filepath.WalkDir("../../deploy/helm", func(name string, entry os.DirEntry, err error) error {
		require.NoError(t, err)
		require.Zero(t, entry.Type()&os.ModeSymlink, name)
		return nil
	}))
}

func TestChartDashboard(t *testing.T) {
	require.NotContains(t, helmtest.Render(t, "serviceMonitor.enabled=true"), "grafana_dashboard")
	dashboard := helmtest.Objects[corev1.ConfigMap](t, helmtest.Render(t, "grafanaDashboard.enabled=true"), "ConfigMap")[0]
	example, err := os.ReadFile("../../examples/grafana-dashboard.json")
	require.NoError(t, err)
	require.JSONEq(t, string(example), dashboard.Data["ichor.json"])
	require.Equal(t, "1", dashboard.Labels["grafana_dashboard"])
}

func TestChartMonitoring(t *testing.T) {
	m := helmtest.Render(t, "serviceMonitor.enabled=true,prometheusRule.enabled=true,prometheusRule.labels.release=prometheus")
	monitor := helmtest.Objects[unstructured.Unstructured](t, m, "ServiceMonitor")[0]
	selector, _, err := unstructured.NestedStringMap(monitor.Object, "spec", "selector", "matchLabels")
	require.NoError(t, err)
	require.NotEmpty(t, selector)
	require.Subset(t, helmtest.Objects[corev1.Service](t, m, "Service")[0].Labels, selector)
	require.Contains(t, m, `credentials: {name: "ichor", key: "web-token"}`)
	require.Contains(t, helmtest.Render(t, "serviceMonitor.enabled=true,serviceMonitor.tokenKey=scrape"), `credentials: {name: "ichor", key: "scrape"}`)
	require.Equal(t, "prometheus", helmtest.Objects[unstructured.Unstructured](t, m, "PrometheusRule")[0].GetLabels()["release"])

	files, err := filepath.Glob("../../examples/*-rules.yaml")
	require.NoError(t, err)
	alerts := 0
	for _, file := range files {
		rules, err := os.ReadFile(file)
		require.NoError(t, err)
		alerts += strings.Count(string(rules), "- alert:")
	}
	require.Equal(t, alerts, strings.Count(string(m), "- alert:"))
	require.Contains(t, m, "{{ $labels.cluster }}")
}

func TestChartRejectsInvalidValues(t *testing.T) {
	for values, want := range map[string]string{
		"image.repository=":            "image.repository is required",
		"image.tag=":                   "image.tag or image.digest is required",
		"flags.repo=":                  "flags.repo is required",
		"flags.state=file:///state":    "must be an s3:// URL",
		"flags.listen=none":            "flags.listen is managed by the chart",
		"flags.single-agent=true":      "flags.single-agent is not supported",
		"secret.files.token-file=null": "flags.listen-public",
		"inCluster.enabled=true":       "inCluster.cluster is required",
		"resources.limits.memory=500M": "must be in Mi or Gi",
		"shards=0":                     "shards",
		"replicaCount=3":               "replicaCount",
	} {
		_, err := helmtest.Run(t, "template", helmtest.Chart, "--kube-version=1.36.0", helmtest.Required, "--set", values)
		require.ErrorContains(t, err, want, values)
	}
}
