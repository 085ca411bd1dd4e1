package kubetest

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/kube/harness"
)

func TestLong_Rotation_KubernetesCA(t *testing.T) {
	t.Parallel()
	const endpoint = "127.0.75.199"
	w := withSecrets(t)
	var err error
	w.next, err = w.bundle.GenerateNext(secretbundle.AuthorityKubernetes, time.Now())
	require.NoError(t, err)
	both, err := w.bundle.WithNext(w.next)
	require.NoError(t, err)
	// The controllers and kubelets of the harness get a CA of their own, to outlive the rotation.
	own, err := w.bundle.GenerateNext(secretbundle.AuthorityKubernetes, time.Now())
	require.NoError(t, err)
	text, err := own.Marshal()
	require.NoError(t, err)
	w.secrets = harness.ReadSecrets(t, text)
	w.secrets.Trust(both.KubernetesCA())

	farm := w.startFarm(t, "127.0.75.190", endpoint, 1, 1)
	old, next := clientOf(t, w.bundle, both.KubernetesCA(), time.Now, w.servers...), clientOf(t, w.next, both.KubernetesCA(), time.Now, w.servers...)
	const refused = "certificate"
	_, err = next.Nodes(within(t))
	require.ErrorContains(t, err, refused)
	w.joinPool(t, "web", "w-1")
	w.deployment(t, w.namespace(t, "web"), "web", 1)
	w.agentDaemonSet(t, "kube-proxy", "web")
	proxy := agentOn(t, old, "kube-proxy", "w-1", "")

	a := startAgent(t, w, farm, endpoint, 1)
	harness.Eventually(t, "the cluster is Ready", func() error {
		if report := a.agent.Report(); len(report.Clusters) == 0 || !report.Clusters[0].Ready.Status {
			return errors.New(findingsOf(report))
		}
		return nil
	})
	a.signs("rotate", fmt.Sprintf("  kind: ca-rotation\n  caRotation:\n    authority: kubernetes\n    from: %q\n    to: %q\n    confirm: prod\n",
		both.Rotation().From, both.Rotation().To))
	for _, step := range []string{"issue", "restart pods"} {
		a.until("rotate", "step "+step, func(op *clusterstate.OperationState) bool { return op.Step == step })
	}
	require.Equal(t, proxy.UID, agentOn(t, old, "kube-proxy", "w-1", "").UID, "a pod that restarts now would get the old CA")
	harness.PublishRootCA(t, w.secrets, "https://"+endpoint+":6443", w.next.KubernetesCA())

	op := a.until("rotate", "it completes", inPhase(clusterstate.OperationCompleted))
	require.Regexp(t, `1 pod started with the old CA .*: web/web-[a-z0-9-]+; `, display.Text(op.Message))
	_, err = old.Nodes(within(t))
	require.ErrorContains(t, err, refused)
	agentOn(t, next, "kube-proxy", "w-1", proxy.UID)
	published, err := w.api.CoreV1().ConfigMaps(metav1.NamespaceSystem).Get(t.Context(), "extension-apiserver-authentication", metav1.GetOptions{})
	require.NoError(t, err)
	require.Contains(t, published.Data["client-ca-file"], string(w.next.KubernetesCA()))
	require.NotContains(t, published.Data["client-ca-file"], string(w.bundle.KubernetesCA()))
}

// A node that is down stalls the DaemonSet controller's rollout. The CNI and the approver have
// names and namespaces that Ichor does not know.
func TestRestartSystemPods(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "127.0.75.220")
	harness.StartControllers(t, w.secrets, w.server.URL())
	harness.PublishRootCA(t, w.secrets, w.server.URL(), w.bundle.KubernetesCA())
	down := w.inPool(t, "net", 1)
	w.inPool(t, "net", 2)
	w.inPool(t, "net", 3)
	cni := podsOf("net")
	cni.Labels, cni.Spec.Tolerations = map[string]string{"app": "cni"}, []corev1.Toleration{{Operator: corev1.TolerationOpExists}}
	cni.Spec.Volumes[0].VolumeSource = corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: "/etc/cni/net.d"}}
	w.newDaemonSet(t, w.namespace(t, "network"), "plugin", cni)
	w.inPool(t, "apps", 1)
	w.deployment(t, w.namespace(t, "certs"), "apps", 1)
	w.deployment(t, w.namespace(t, "shop"), "apps", 1)
	for namespace, rule := range map[string]rbacv1.PolicyRule{
		"certs": {APIGroups: []string{"certificates.k8s.io"}, Resources: []string{"signers"}, ResourceNames: []string{"kubernetes.io/kubelet-serving"}, Verbs: []string{"approve"}},
		"shop":  {APIGroups: []string{"*"}, Resources: []string{"*"}, Verbs: []string{"*"}},
	} {
		meta := metav1.ObjectMeta{Name: namespace}
		_, err := w.api.RbacV1().ClusterRoles().Create(t.Context(), &rbacv1.ClusterRole{ObjectMeta: meta, Rules: []rbacv1.PolicyRule{rule}}, metav1.CreateOptions{})
		require.NoError(t, err)
		_, err = w.api.RbacV1().ClusterRoleBindings().Create(t.Context(), &rbacv1.ClusterRoleBinding{ObjectMeta: meta, RoleRef: rbacv1.RoleRef{Kind: "ClusterRole", Name: namespace},
			Subjects: []rbacv1.Subject{{Kind: "ServiceAccount", Namespace: namespace, Name: "default"}}}, metav1.CreateOptions{})
		require.NoError(t, err)
	}
	down.Stop()
	_, err := w.api.CoreV1().Nodes().PatchStatus(t.Context(), "net-1", []byte(`{"status":{"conditions":[{"type":"Ready","status":"Unknown"}]}}`))
	require.NoError(t, err)
	// As Kubernetes leaves it once a rollout has reached that node.
	require.NoError(t, w.api.CoreV1().Pods("network").DeleteCollection(t.Context(), metav1.DeleteOptions{}, metav1.ListOptions{FieldSelector: "spec.nodeName=net-1"}))

	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	_, err = w.client(t).RestartSystemPods(ctx, w.bundle.CAs()["kubernetes"])
	require.NoError(t, err)
	pods, err := w.api.CoreV1().Pods(metav1.NamespaceAll).List(t.Context(), metav1.ListOptions{})
	require.NoError(t, err)
	var restarted []string
	for _, pod := range pods.Items {
		if pod.Annotations["ichor.maesh.dev/kubernetes-ca"] != "" && isReady(&pod) {
			restarted = append(restarted, pod.Namespace+" on "+pod.Spec.NodeName)
		}
	}
	require.ElementsMatch(t, []string{"network on net-2", "network on net-3", "certs on apps-1"}, restarted)
}
