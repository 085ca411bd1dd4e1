package kubetest

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"

	"ichor.maesh.dev/kube/workload"
	"ichor.maesh.dev/test/kube/harness"
)

// Two controller managers that work at once each create a pod for a new Job.
func TestLong_HandoverRunsEachJobOnce(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "127.0.75.237")
	harness.StartJobController(t, w.secrets, w.server.URL())
	harness.StartJobController(t, w.secrets, w.server.URL())
	namespace := w.namespace(t, "jobs")
	client := w.client(t)
	lease := func() *workload.Lease {
		view, err := client.Workloads(within(t), workload.Query{Manager: true})
		require.NoError(t, err)
		return view.Manager
	}
	// A watch also shows the surplus pods that a controller deletes again.
	pods, err := w.api.CoreV1().Pods(namespace).Watch(t.Context(), metav1.ListOptions{ResourceVersion: "0"})
	require.NoError(t, err)
	defer pods.Stop()

	old := lease().Holder
	want := map[string]int{}
	got := map[string]int{}
	tick := time.Tick(500 * time.Millisecond)
	timeout := time.After(3 * time.Minute)
	for handedOver := false; !handedOver || len(got) < len(want); {
		select {
		case <-timeout:
			t.Fatalf("%d of %d Jobs have a pod, and the lease is %+v", len(got), len(want), lease())
		case event, open := <-pods.ResultChan():
			require.True(t, open, "the watch has ended")
			if event.Type == watch.Added {
				got[event.Object.(*corev1.Pod).Labels[batchv1.JobNameLabel]]++
			}
		case <-tick:
			now := lease()
			if now.Holder == old && len(got) >= 4 {
				require.NoError(t, client.ReleaseManagerLease(within(t), old))
			}
			elected := now.Holder != old && now.Holder != workload.ExpiringHolder && now.Holder != ""
			handedOver = elected && now.Renewed.Sub(now.Acquired) >= 10*time.Second
			if !handedOver {
				name := fmt.Sprint("job-", len(want))
				w.job(t, namespace, name)
				want[name] = 1
			}
		}
	}
	require.Equal(t, want, got, "pods by Job")
	t.Logf("%d Jobs got one pod each", len(want))
}

func (w *world) job(t *testing.T, namespace, name string) {
	t.Helper()
	job := &batchv1.Job{ObjectMeta: metav1.ObjectMeta{Name: name}}
	job.Spec.Template.Spec = corev1.PodSpec{
		RestartPolicy: corev1.RestartPolicyNever,
		Containers:    []corev1.Container{{Name: "work", Image: "example.com/work"}},
	}
	_, err := w.api.BatchV1().Jobs(namespace).Create(t.Context(), job, metav1.CreateOptions{})
	require.NoError(t, err)
}
