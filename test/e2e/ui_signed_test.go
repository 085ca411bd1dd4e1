package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"

	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/test/support/browser"
	"ichor.maesh.dev/test/talossim"
)

// laptopUI is a browser on the 'ichor ui' of a laptop.
type laptopUI struct {
	*uiScenario
	laptop laptop
}

func (l laptop) openUI(tab *browser.Page) laptopUI {
	s := &uiScenario{tab: tab, restorable: &restorable{world: l.world}}
	server, login := l.startUI()
	s.server = server
	s.base, _, _ = strings.Cut(login, "/login")
	tab.Open(login)
	return laptopUI{s, l}
}

func (u laptopUI) restart() laptopUI {
	u.server.stop(syscall.SIGINT)
	return u.laptop.openUI(u.tab)
}

// awaitPlan opens a dialog until its plan has a text, because a slow read changes the plan.
func (u laptopUI) awaitPlan(machine, action, want string) {
	await(u.t, want, func(context.Context) error {
		u.tab.Open(u.base + "/clusters/prod/actions/" + action + "?target=" + machine)
		u.tab.Wait("document.querySelector('#action[data-busy=\"\"], #message')")
		if text := u.tab.Text("main"); !strings.Contains(text, want) {
			return errors.New(text)
		}
		return nil
	})
}

// submitReboot returns the path of the operation's page.
func (u laptopUI) submitReboot(machine string) string {
	u.openAction(machine, "reboot")
	u.tab.Fill("[name=reason]", "Lüfter")
	u.submitPlan(func() {})
	u.tab.Follow(".notice a")
	return u.tab.Eval("location.pathname + location.search").(string)
}

func TestLaptop_UIAfterATypoAndAnInterruption(t *testing.T) {
	l := newLab(t, "127.0.207")
	u := l.openUI(browser.Start(t))
	u.tab.Open(u.base + "/clusters/prod/backups")
	u.tab.WaitText("main", "Only during a run")

	// A refused commit hides no machine.
	l.run(0, "cd fleet; echo '  typo: 1' >> clusters/prod/machines/w-1.yaml; git commit -qam typo")
	u.tab.Open(u.base + "/clusters/prod/machines/w-1/logs?log=kubelet")
	u.tab.WaitText("#report", "using the applied commit")
	require.Contains(t, u.tab.Text("#report"), "w-1.yaml")
	u.download("support", "2 of 2 machines responded")
	u.awaitPlan("w-1", "reboot", "Will be signed")
	l.run(0, "cd fleet; ichor node logs w-1 kubelet")
	require.Regexp(t, `(?s)w-1.yaml.*2 of 2 machines responded`, l.run(0, "cd fleet; ichor support prod --plain --out ../support.zip"))
	l.run(0, "cd fleet; git revert --no-edit HEAD")

	// A pod without a controller would block any drain.
	removePod := l.addBarePod("cp-1")
	u.awaitPlan("cp-1", "shutdown", "the drain of cp-1 would be blocked")
	u.awaitPlan("cp-1", "upgrade", "the drain of cp-1 would be blocked")
	require.Contains(t, u.tab.Text("#review"), "cp-1 already runs Talos")
	removePod()

	// The UI is restarted after the drain.
	defer l.farm.Node("cp-1").Inject(talossim.Fault{Method: "Reboot", Kind: talossim.Hang})()
	page := u.submitReboot("cp-1")
	u.tab.WaitText("#steps li.busy", "Reboot")
	u = u.restart()
	u.tab.Open(u.base + page)
	u.tab.WaitText("#heading .badge", "Interrupted")
	require.Contains(t, u.tab.Text("#interrupted"), "ichor apply")
	require.EqualValues(t, 0, u.tab.Eval("document.querySelectorAll('#steps .busy, #steps header .muted').length"), "it shows no spinner and no timer")
	u.screenshot("interrupted")
	u.tab.Open(u.base + "/clusters/prod")
	u.tab.WaitText("#machines", "Cordoned")
	u.screenshot("interrupted-cluster")

	await(t, "the same verdict as 'ichor status'", func(context.Context) error {
		var status status.Status
		require.NoError(t, json.Unmarshal([]byte(l.run(0, "cd fleet; ichor status -o json 2>/dev/null || true")), &status))
		wanted := []string{"Health " + status.Clusters[0].Health.Status}
		for _, problem := range status.Clusters[0].Roots() {
			wanted = append(wanted, problem.Title)
		}
		shown := u.tab.Eval("document.querySelector('main').textContent").(string)
		for _, text := range wanted {
			if !strings.Contains(shown, text) {
				return fmt.Errorf("the page lacks %q", text)
			}
		}
		return nil
	})
}

// addBarePod starts a pod without a controller on a machine.
func (l laptop) addBarePod(machine string) (remove func()) {
	l.run(0, "cd fleet; ichor kubeconfig prod --out ../kubeconfig")
	config, err := clientcmd.BuildConfigFromFlags("", l.path("kubeconfig"))
	require.NoError(l.t, err)
	pods := kubernetes.NewForConfigOrDie(config).CoreV1().Pods("default")
	_, err = pods.Create(l.t.Context(), &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "bare"},
		Spec: corev1.PodSpec{NodeName: machine, Containers: []corev1.Container{{Name: "main", Image: "none"}}}}, metav1.CreateOptions{})
	require.NoError(l.t, err)
	return func() {
		require.NoError(l.t, pods.Delete(l.t.Context(), "bare", metav1.DeleteOptions{GracePeriodSeconds: new(int64(0))}))
	}
}

func TestLaptop_UIKeepsAWaitingOperationVisible(t *testing.T) {
	l := newLab(t, "127.0.208")
	agent := l.startProcess("agent", []string{"agent", "--listen", "none", "--log-format", "json"}, l.env)
	agent.awaitSaying(0, `"held":true`)
	l.run(0, `until grep -q '"runner":"agent"' ~/.local/state/ichor/leases/0*.json; do sleep 0.5; done`)
	agent.stop(syscall.SIGTERM)

	u := l.openUI(browser.Start(t))
	u.tab.Open(u.base + "/clusters/prod/backups")
	u.tab.WaitText("main", "None until an agent is running")
	u.awaitPlan("w-1", "reboot", "no agent is running")
	page := u.submitReboot("w-1")

	u = u.restart()
	u.tab.Open(u.base + page)
	u.tab.WaitText("#status", "No agent is running")
	require.Contains(t, u.tab.Text("#details"), "Lüfter")
	u.screenshot("waiting")
	u.awaitPlan("w-1", "reboot", "does the same and is still waiting")
	require.Equal(t, true, u.tab.Eval("document.querySelector('#submit').disabled"))
	require.Contains(t, l.run(1, "cd fleet; ichor node reboot w-1 --yes"), "does the same and is still waiting")
	require.Regexp(t, `(?s)queued until.*reboot-w-1 .*\(not seen\)`, l.run(0, "cd fleet; ichor status || true; ichor operation list"))
}
