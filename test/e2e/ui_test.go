package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/support/browser"
	"ichor.maesh.dev/test/support/fleettest"
)

// uiScenario is a browser on `ichor ui`, for a simulated cluster with an agent.
type uiScenario struct {
	*restorable
	tab            *browser.Page
	server         *agent
	base, agentURL string
	snapshot       string
}

// TestUI clicks through the web UI and checks the effects on the nodes. The steps share one cluster.
func TestUI(t *testing.T) {
	t.Parallel()
	s := newUIScenario(t)
	for _, step := range []struct {
		name string
		do   func()
	}{
		{"approve", s.approve}, {"backup", s.backUp}, {"refused removal", s.refuseRemoval}, {"other origin", s.otherOrigin},
		{"reboot", s.reboot}, {"inspect", s.inspect}, {"restore", s.restore}, {"agent", s.readOnly}, {"CA rotation", s.planRotation},
		{"no agent and a dead machine", s.inspectWithoutAgent},
	} {
		if !t.Run(step.name, func(t *testing.T) {
			s.t, s.tab = t, s.tab.For(t)
			step.do()
		}) {
			t.Fatalf("ichor ui printed:\n%s", s.server.log)
		}
	}
	_, code := s.server.stop(syscall.SIGTERM)
	require.Zero(t, code)
}

func newUIScenario(t *testing.T) *uiScenario {
	tab := browser.Start(t)
	w := newWorld(t, "127.0.171.1", 3, 1)
	worker := w.farm.Node("w-1")
	w.files[machineFile("w-1")] = fleettest.Machine("prod", "w-1", worker.Address(), worker.UUID(), time.Time{})
	w.files[clusterDir+"/recipients.txt"] = w.identity.Recipient().String() + "\n"
	s := &uiScenario{tab: tab, restorable: withBackups(w, "--listen", "127.0.0.1:0")}
	args := []string{"ui", "--repo", s.checked, "--key", s.key(s.signers.alice), "--age-identity", s.path("age.key"), "--s3-credentials", s.path("s3.yaml")}
	s.server = s.startProcess("ui", append(append(args, s.signing()...), s.stateArguments()...), s.environment())
	login := s.awaitOutput(s.server, `(http://\S+/login\?token=\w+)`)
	s.base, _, _ = strings.Cut(login, "/login")
	s.agentURL = s.awaitOutput(s.agent, `"url":"(http://[^/]+)/"`)
	s.tab.Open(login)
	return s
}

// awaitOutput waits for a process to print a pattern, and returns its group.
func (s *uiScenario) awaitOutput(process *agent, pattern string) (text string) {
	await(s.t, pattern, func(context.Context) error {
		require.True(s.t, process.running(), process.log.String())
		found := regexp.MustCompile(pattern).FindStringSubmatch(process.log.String())
		if found == nil {
			return errors.New(tail(process.log.String()))
		}
		text = found[1]
		return nil
	})
	return text
}

// screenshot saves the page at both widths, if -screenshots is set.
func (s *uiScenario) screenshot(name string) {
	for _, width := range []int{390, 1440} {
		s.tab.Resize(width, 900)
		s.tab.Screenshot(fmt.Sprint("e2e-", name, "-", width))
	}
}

// submitPlan waits for a plan, confirms it and submits it. The agent may change the state between
// the plan and its submission; the dialog then shows a new plan to confirm.
func (s *uiScenario) submitPlan(confirm func()) {
	for {
		s.tab.Wait("document.querySelector('#action:not([data-busy=plan])')")
		require.Equal(s.t, true, s.tab.Eval("!!document.querySelector('#review[data-submit]')"), s.tab.Text("dialog"))
		confirm()
		s.tab.DoubleClick("#submit")
		s.tab.Wait("!document.querySelector('#action[data-busy=submit]')")
		if s.tab.Eval("!!document.querySelector('#error[data-stale]')") == false {
			require.Equal(s.t, false, s.tab.Eval("document.querySelector('dialog').open"), s.tab.Text("dialog"))
			return
		}
	}
}

// followToCompletion opens the operation from its notice and waits for it to complete.
func (s *uiScenario) followToCompletion() {
	s.tab.Follow(".notice a")
	s.tab.Wait("document.querySelector('#heading .badge:not(.busy)')")
	require.Equal(s.t, "Completed", s.tab.Text("#heading .badge"), s.tab.Text("main"))
	require.Contains(s.t, s.tab.Text("#details"), "alice@example.com")
}

func (s *uiScenario) openAction(machine, action string) {
	s.tab.Open(s.base + "/clusters/prod/machines/" + machine)
	s.tab.Click("#actions summary")
	s.tab.Click("[data-dialog=" + action + "]")
}

func (s *uiScenario) approve() {
	s.tab.Follow("#clusters th a")
	s.tab.WaitText("#etcd", "Leader")
	s.tab.WaitText("#details", "State integrity\nchecked")
	require.Zero(s.t, s.accepted("ApplyConfiguration")["w-1"])
	s.tab.Click("[data-dialog=approve]")
	s.submitPlan(func() {
		s.tab.Click("[value=fingerprint]")
		s.screenshot("approve")
	})
	s.awaitState("the approval applied", readyAt(s.repo.Tip("main")))
	require.NotZero(s.t, s.accepted("ApplyConfiguration")["w-1"])
	s.tab.WaitText("#machines h2", "4 of 4 healthy")
	s.screenshot("cluster")
}

func (s *uiScenario) backUp() {
	s.tab.Follow("#tabs a[href$=backups]")
	s.tab.WaitText("main", "Daily at")
	s.tab.WaitText("main h2", "Succeeded")
	before := s.list()
	s.put("/registry/kept")
	s.tab.Click("[data-dialog=etcd-backup]")
	s.submitPlan(func() {})
	s.screenshot("backups")
	s.followToCompletion()
	after := s.list()
	require.Len(s.t, after, len(before)+1)
	s.snapshot = after[0].Name
}

func (s *uiScenario) refuseRemoval() {
	tip, calls := s.repo.Tip("main"), s.disruptions()
	s.openAction("cp-1", "remove")
	s.tab.WaitText("#review .alert.bad", "Blocked")
	require.Equal(s.t, true, s.tab.Eval("document.querySelector('#submit').disabled"))
	s.screenshot("blocked")

	s.openAction("w-1", "remove")
	s.tab.Click("[value=override]")
	s.tab.Fill("#confirm", "w-2")
	s.tab.Press("Enter")
	s.tab.WaitText("#errors", "“w-2” does not match w-1")
	s.screenshot("wrong-name")
	require.Equal(s.t, tip, s.repo.Tip("main"))
	require.Equal(s.t, calls, s.disruptions())
}

// otherOrigin posts a valid review from a page on another port, to which the cookie applies.
func (s *uiScenario) otherOrigin() {
	tip := s.repo.Tip("main")
	s.openAction("w-1", "reboot")
	s.tab.Wait("document.querySelector('#review[data-submit]')")
	target := s.base + s.tab.Eval("document.querySelector('#review').dataset.submit").(string)
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `<!DOCTYPE html><form method="post" action="`+target+`"><button>Go</button></form>`)
	}))
	defer other.Close()
	s.tab.Open(other.URL)
	s.tab.Follow("button")
	require.Contains(s.t, s.tab.Text("body"), "another origin")
	require.Equal(s.t, tip, s.repo.Tip("main"))
}

func (s *uiScenario) reboot() {
	worker := s.farm.Node("w-1")
	boots := worker.Boots()
	s.openAction("w-1", "reboot")
	s.tab.Fill("[name=reason]", "kernel <b>update</b>")
	s.submitPlan(func() { s.screenshot("reboot") })
	s.followToCompletion()
	require.Contains(s.t, s.tab.Text("#steps"), "Reboot")
	s.tab.WaitText("#details", "kernel <b>update</b>")
	require.Equal(s.t, boots+1, worker.Boots())
	require.Equal(s.t, map[string]int{"w-1": 1}, s.accepted("Reboot"))
	require.Contains(s.t, s.repo.Git("show", "main"), "kernel <b>update</b>")
	require.Len(s.t, s.awaitState("the cluster Ready", ready).Operations, 2, "a double click submits once")
}

func (s *uiScenario) restore() {
	s.put("/registry/lost")
	s.tab.Open(s.base + "/clusters/prod")
	s.tab.Click("#danger summary")
	s.tab.Click("[data-dialog=etcd-restore]")
	s.tab.Click(`[value="hourly/` + s.snapshot + `"]`)
	s.screenshot("restore-choose")
	s.tab.Click("footer .primary[data-go=review]")
	s.submitPlan(func() {
		require.Contains(s.t, s.tab.Text("#review"), "What is lost")
		s.screenshot("restore-review")
		s.tab.Eval("document.querySelectorAll('[name=accept]').forEach(box => box.click())")
		s.tab.Fill("#confirm", "prod")
		s.screenshot("restore-confirm")
	})
	s.followToCompletion()
	require.Contains(s.t, s.tab.Text("#details"), s.snapshot)
	s.screenshot("restored")
	for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
		found, members := s.holds(name, "/registry/kept", "/registry/lost")
		require.Equal(s.t, []string{"/registry/kept"}, found, name)
		require.Equal(s.t, 3, members, name)
	}
	s.awaitState("the cluster Ready", ready)
	s.tab.Open(s.base + "/clusters/prod/backups")
	s.tab.WaitText("tbody", "Pre-restore")
	s.tab.WaitText("tbody tr:last-child [data-label=Talos]", "v1.")
}

// planRotation stops at the plan. The rotation itself has its own tests.
func (s *uiScenario) planRotation() {
	s.tab.Open(s.base + "/clusters/prod")
	s.tab.Click("#danger summary")
	require.NotContains(s.t, s.tab.Text("#danger"), "Rotate")
	s.repo.Git("-C", s.checked, "pull", "--quiet", "--ff-only")
	s.succeeds(s.local("secrets", "rotate", "talos"))
	s.merge()
	s.tab.Click("[data-dialog=ca-rotation]")
	s.tab.WaitText("#action-title", "Rotate the Talos CA of prod")
	s.tab.WaitText("#review[data-submit]", "every existing talosconfig stops working")
	require.Contains(s.t, s.tab.Text(".confirm"), "ichor-override@prod")
	require.Contains(s.t, s.tab.Text(".confirm"), "Type prod to confirm")
	s.screenshot("rotation")
}

func (s *uiScenario) readOnly() {
	s.tab.Open(s.agentURL + "/clusters/prod/backups")
	s.tab.WaitText("main", "Daily at")
	require.EqualValues(s.t, 0, s.tab.Eval("document.querySelectorAll('[data-dialog]').length"))
	s.tab.Open(s.agentURL + "/clusters/prod/actions/etcd-backup?target=hourly")
	s.tab.WaitText("main", "ichor backup now hourly --cluster prod")
	api, _ := s.tab.Eval("fetch('/api/v1/clusters/prod').then(response => response.text())").(string)
	for _, want := range []string{`"destination": "s3://fleet/backups/prod`, `"keepLast": 24`, `"suspended": false`, `"lastRequest": {`, `"pendingRequest": null`} {
		require.Contains(s.t, api, want)
	}
	require.NotContains(s.t, api+s.tab.Text("main"), s.s3Secret)
	require.EqualValues(s.t, http.StatusMethodNotAllowed, s.tab.Eval("fetch('/clusters/prod/actions/etcd-backup', {method: 'POST'}).then(response => response.status)"))
}
