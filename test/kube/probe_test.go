package kubetest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	nodev1 "k8s.io/api/node/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/kube/workload"
	"ichor.maesh.dev/test/kube/harness"
)

const pauseImage = "registry.k8s.io/pause:3.10.2"

// TestLong_ProbePod has its own API server, because its cases change kube-system. They run in turn.
func TestLong_ProbePod(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "127.0.75.245")
	harness.StartControllers(t, w.secrets, w.server.URL(), "job-controller", "ttl-after-finished-controller", "resourcequota-controller")
	w.inPool(t, "probe", 1)
	harness.Eventually(t, "the first probe", func() error { return w.client(t).ProbePod(within(t), "probe-1", pauseImage) })
	for _, c := range []struct {
		name string
		test func(*testing.T, *world)
	}{
		{"restricted Pod Security", probeUnderPodSecurity},
		{"a cordoned, tainted and fully booked control plane", probeOnUnwelcomingNode},
		{"a pod that runs", probeEndsThroughKubelet},
		{"a full Node", probeOnFullNode},
		{"a quota", probeUnderQuota},
		{"a pod that does not start", probeWithoutKubelet},
		{"what other new pods need", readNewPodNeeds},
		{"a caller that dies", probeOfDeadCaller},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.test(t, w)
			harness.Eventually(t, "the deletion of the probe", func() error { return w.probeLeftovers(t) })
		})
	}
}

func (w *world) probeLeftovers(t *testing.T) error {
	pods, err := w.api.CoreV1().Pods(metav1.NamespaceSystem).List(t.Context(), metav1.ListOptions{})
	require.NoError(t, err)
	jobs, err := w.api.BatchV1().Jobs(metav1.NamespaceSystem).List(t.Context(), metav1.ListOptions{})
	require.NoError(t, err)
	if len(pods.Items)+len(jobs.Items) > 0 {
		return fmt.Errorf("%d pods and %d Jobs are left", len(pods.Items), len(jobs.Items))
	}
	return nil
}

// The label stays for the later cases.
func probeUnderPodSecurity(t *testing.T, w *world) {
	label := []byte(`{"metadata":{"labels":{"pod-security.kubernetes.io/enforce":"restricted"}}}`)
	_, err := w.api.CoreV1().Namespaces().Patch(t.Context(), metav1.NamespaceSystem, types.MergePatchType, label, metav1.PatchOptions{})
	require.NoError(t, err)
	harness.Eventually(t, "the refusal of an ordinary pod", func() error {
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "ordinary"}, Spec: podsOf("probe").Spec}
		_, err := w.api.CoreV1().Pods(metav1.NamespaceSystem).Create(t.Context(), pod, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
		if err == nil || !strings.Contains(err.Error(), "violates PodSecurity") {
			return fmt.Errorf("the answer is: %w", err)
		}
		return nil
	})
	require.NoError(t, w.client(t).ProbePod(within(t), "probe-1", pauseImage))
}

func probeOnUnwelcomingNode(t *testing.T, w *world) {
	harness.StartKubelet(t, w.api, "booked", func(node *corev1.Node) {
		node.Spec.Unschedulable = true
		node.Spec.Taints = []corev1.Taint{
			{Key: "node-role.kubernetes.io/control-plane", Effect: corev1.TaintEffectNoSchedule},
			{Key: "dedicated", Value: "db", Effect: corev1.TaintEffectNoExecute},
		}
		node.Status.Allocatable = corev1.ResourceList{corev1.ResourcePods: resource.MustParse("110")}
	})
	require.NoError(t, w.client(t).ProbePod(within(t), "booked", pauseImage))
}

// A kubelet of Kubernetes 1.34 can crash if a running pod with limits is deleted by force.
func probeEndsThroughKubelet(t *testing.T, w *world) {
	changes, err := w.api.CoreV1().Pods(metav1.NamespaceSystem).Watch(within(t), metav1.ListOptions{})
	require.NoError(t, err)
	defer changes.Stop()
	require.NoError(t, w.client(t).ProbePod(within(t), "probe-1", pauseImage))
	for change := range changes.ResultChan() {
		if pod, is := change.Object.(*corev1.Pod); is && pod.DeletionGracePeriodSeconds != nil {
			require.Positive(t, *pod.DeletionGracePeriodSeconds)
			return
		}
	}
	t.Fatal("the pod was not deleted")
}

func probeOnFullNode(t *testing.T, w *world) {
	harness.StartKubelet(t, w.api, "full", func(node *corev1.Node) { node.Status.Allocatable[corev1.ResourcePods] = resource.MustParse("1") })
	w.lonelyPod(t, w.namespace(t, "full"), "only", "full", func(*corev1.Pod) {})
	require.Equal(t, &kube.ProbeSkippedError{Why: "the Node is at its limit of 1 pod"}, w.client(t).ProbePod(within(t), "full", pauseImage))
}

func probeUnderQuota(t *testing.T, w *world) {
	quotas := w.api.CoreV1().ResourceQuotas(metav1.NamespaceSystem)
	limit := func(name string, hard corev1.ResourceList) {
		_, err := quotas.Create(t.Context(), &corev1.ResourceQuota{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: corev1.ResourceQuotaSpec{Hard: hard}}, metav1.CreateOptions{})
		require.NoError(t, err)
		harness.Eventually(t, "the quota's status", func() error {
			quota, err := quotas.Get(t.Context(), name, metav1.GetOptions{})
			if err == nil && len(quota.Status.Used) < len(hard) {
				return errors.New("it is not counted")
			}
			return err
		})
	}
	// Such a quota refuses every pod that leaves out a request or a limit.
	limit("compute", corev1.ResourceList{
		corev1.ResourceRequestsCPU: resource.MustParse("1"), corev1.ResourceRequestsMemory: resource.MustParse("1Gi"),
		corev1.ResourceLimitsCPU: resource.MustParse("16"), corev1.ResourceLimitsMemory: resource.MustParse("16Gi"),
	})
	harness.Eventually(t, "a probe within the quota", func() error { return w.client(t).ProbePod(within(t), "probe-1", pauseImage) })

	limit("none", corev1.ResourceList{corev1.ResourcePods: resource.MustParse("0")})
	harness.Eventually(t, "a probe beyond the quota", func() error {
		err := w.client(t).ProbePod(within(t), "probe-1", pauseImage)
		skipped, is := errors.AsType[*kube.ProbeSkippedError](err)
		if !is || !strings.HasPrefix(skipped.Why, `the API refuses it: pods "ichor-probe" is forbidden: exceeded quota: none`) {
			return fmt.Errorf("the answer is: %w", err)
		}
		return nil
	})
	require.NoError(t, quotas.DeleteCollection(t.Context(), metav1.DeleteOptions{}, metav1.ListOptions{}))
	harness.Eventually(t, "a probe without a quota", func() error { return w.client(t).ProbePod(within(t), "probe-1", pauseImage) })
}

func probeWithoutKubelet(t *testing.T, w *world) {
	w.inPool(t, "silent", 1).Stop()
	node := w.cordon(t, "silent-1")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	result := make(chan error, 1)
	go func() { result <- w.client(t).ProbePod(ctx, node.Name, pauseImage) }()
	harness.Eventually(t, "the scheduled pod", func() error {
		if len(w.podsOn(t, metav1.NamespaceSystem, node.Name)) == 0 {
			return errors.New("there is none")
		}
		return nil
	})

	drain, err := w.client(t).Evict(within(t), node, kube.EvictOptions{})
	require.NoError(t, err)
	require.True(t, drain.Done(), drain.Sentence())
	view, err := w.client(t).Workloads(within(t), workload.Query{Nodes: []string{node.Name}})
	require.NoError(t, err)
	require.Zero(t, view.Nodes[node.Name].PodCount)
	require.Empty(t, view.Nodes[node.Name].Pods)

	time.Sleep(2 * time.Second) // The probe must have seen the pod on its Node.
	cancel()
	require.EqualError(t, <-result, "it is pending")
}

func readNewPodNeeds(t *testing.T, w *world) {
	harness.StartKubelet(t, w.api, "needs", func(node *corev1.Node) {
		node.Status.RuntimeHandlers = []corev1.NodeRuntimeHandler{{Name: ""}, {Name: "runsc"}, {Name: "kata"}}
	})
	for class, handler := range map[string]string{"gvisor": "runsc", "unused": "kata"} {
		_, err := w.api.NodeV1().RuntimeClasses().Create(t.Context(), &nodev1.RuntimeClass{ObjectMeta: metav1.ObjectMeta{Name: class}, Handler: handler}, metav1.CreateOptions{})
		require.NoError(t, err)
	}
	namespace, template := w.namespace(t, "needs"), podsOf("needs")
	template.Spec.RuntimeClassName = new("gvisor")
	template.Spec.SchedulerName = "batch"
	_, err := w.api.AppsV1().Deployments(namespace).Create(t.Context(), &appsv1.Deployment{
		ObjectMeta: metav1.ObjectMeta{Name: "web"},
		Spec:       appsv1.DeploymentSpec{Selector: &metav1.LabelSelector{MatchLabels: template.Labels}, Template: template},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	w.lonelyPod(t, namespace, "bare", "needs", func(*corev1.Pod) {})
	api, err := w.api.CoreV1().Services(metav1.NamespaceDefault).Get(t.Context(), "kubernetes", metav1.GetOptions{})
	require.NoError(t, err)

	view, err := w.client(t).Workloads(within(t), workload.Query{Cluster: true, NewPods: true, Nodes: []string{"needs"}})
	require.NoError(t, err)
	require.Equal(t, map[netip.Addr]bool{netip.MustParseAddr(api.Spec.ClusterIP): true}, view.Services)
	require.Equal(t, map[string]bool{"runsc": true}, view.Runtimes)
	require.Equal(t, map[string]bool{"batch": true, "default-scheduler": true}, view.Schedulers)
	node := view.Nodes["needs"]
	require.Equal(t, []string{"runsc", "kata"}, node.Runtimes)
	require.EqualValues(t, 110, node.PodLimit)
	require.EqualValues(t, 1, node.PodCount)
}

// Each caller makes one more write than the last, and then nothing of it reaches the API server.
func probeOfDeadCaller(t *testing.T, w *world) {
	for writes := 1; writes <= 3; writes++ { // They create the Job and the pod, and delete the pod.
		ctx, cancel := context.WithCancel(t.Context())
		left := writes
		between := w.between(t, func(r *request) {
			if left == 0 {
				cancel()
				r.Drop = true
			} else if r.Method != http.MethodGet {
				left--
			}
		})
		_ = w.client(t, between.address).ProbePod(ctx, "probe-1", pauseImage) // A dead caller gets no result.
		cancel()
	}
	require.Eventually(t, func() bool { return fmt.Sprint(w.probeLeftovers(t)) == "1 pods and 3 Jobs are left" }, 20*time.Second, 100*time.Millisecond)
	require.Eventually(t, func() bool { return w.probeLeftovers(t) == nil }, 3*time.Minute, time.Second)
}
