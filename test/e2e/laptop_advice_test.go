package e2e

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"
)

func TestLaptop_StatusAfterClusterShutdown(t *testing.T) {
	l := newLab(t, "127.0.183")
	l.run(0, "cd fleet; ichor cluster shutdown prod --confirm prod --follow")
	require.Contains(t, l.run(3, "cd fleet; ichor status"), "power the machines on")
	l.farm.Nodes()[0].PowerOn()
	l.run(0, `cd fleet; until ichor status | grep -q '1 of 2 machines restarted'; do sleep 1; done`)
	require.Contains(t, l.run(3, "cd fleet; ichor status"), "ichor operation cancel ")
	plan := l.run(0, "cd fleet; ichor plan --live")
	require.Contains(t, plan, "only waits until its machines are Ready again")
	require.NotContains(t, plan, "may shut down")

	l.farm.Nodes()[1].PowerOn()
	l.run(0, `cd fleet; until [ "$(ichor status | grep -cE '^ *(cp|w)-1 .* Ready')" = 2 ]; do sleep 1; done`)
	out := l.run(3, "cd fleet; ichor status")
	require.Contains(t, out, "2 of 2 machines restarted; complete the operation with 'ichor apply prod'")
	require.NotContains(t, out, "power ")
	require.Contains(t, l.run(0, "cd fleet; ichor apply --yes; ichor status"), "Healthy: 2 of 2")
}

func TestLaptop_OperationNamesABlockingBudget(t *testing.T) {
	l := newLab(t, "127.0.184")
	l.run(0, "cd fleet; ichor kubeconfig prod --out ../kubeconfig")
	config, err := clientcmd.BuildConfigFromFlags("", l.path("kubeconfig"))
	require.NoError(t, err)
	api := kubernetes.NewForConfigOrDie(config)
	database := metav1.ObjectMeta{Name: "pg", Labels: map[string]string{"app": "pg"}}
	_, err = api.CoreV1().Pods("default").Create(t.Context(), &corev1.Pod{ObjectMeta: database,
		Spec: corev1.PodSpec{NodeName: "cp-1", Containers: []corev1.Container{{Name: "main", Image: "none"}}}}, metav1.CreateOptions{})
	require.NoError(t, err)
	budgets := api.PolicyV1().PodDisruptionBudgets("default")
	_, err = budgets.Create(t.Context(), &policyv1.PodDisruptionBudget{ObjectMeta: database, Spec: policyv1.PodDisruptionBudgetSpec{
		MinAvailable: new(intstr.FromInt32(1)), Selector: &metav1.LabelSelector{MatchLabels: database.Labels}}}, metav1.CreateOptions{})
	require.NoError(t, err)
	await(t, "the budget's status", func(ctx context.Context) error {
		budget, err := budgets.Get(ctx, "pg", metav1.GetOptions{})
		if err == nil && budget.Status.ExpectedPods == 0 {
			return errors.New("no pod is counted")
		}
		return err
	})

	for _, action := range []string{"reboot", "shutdown", "upgrade"} {
		require.Contains(t, l.run(0, "cd fleet; ichor node "+action+" cp-1 --dry-run || true"), "the drain of cp-1 would be blocked: default/pg has no controller", action)
		require.NotContains(t, l.run(0, "cd fleet; ichor node "+action+" cp-1 --dry-run --skip-drain || true"), "default/pg", action)
	}
	require.NotContains(t, l.run(0, "cd fleet; ichor node remove w-1 --dry-run"), "default/pg")
}

func TestLaptop_AdvisesToDetachTheISO(t *testing.T) {
	t.Parallel()
	l := newLaptop(newWorld(t, "127.0.184.11", 1, 0))
	l.run(0, "ichor init fleet --cluster prod --control-plane cp-1=127.0.184.11 --approve --save-config --commit")
	require.Contains(t, l.run(0, "cd fleet; ichor apply --yes"), "ISO, detach it")
	require.NotContains(t, l.run(0, "cd fleet; ichor apply --yes"), "ISO, detach it")
}
