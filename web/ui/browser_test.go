package ui

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/reconcile/report/opplan"
	"ichor.maesh.dev/test/support/browser"
)

// TestBrowser checks the layout and the script on fixed data. With -screenshots DIR it saves every
// page. test/e2e has the tests that sign and submit.
func TestBrowser(t *testing.T) {
	tab := browser.Start(t)
	t.Run("layout", func(t *testing.T) { testLayout(t, tab.For(t)) })
	t.Run("live updates", func(t *testing.T) { testLiveUpdates(t, tab.For(t)) })
	t.Run("keyboard", func(t *testing.T) { testKeyboard(t, tab.For(t)) })
	t.Run("stale plan", func(t *testing.T) { testStalePlan(t, tab.For(t)) })
	t.Run("unticked check", func(t *testing.T) { testUntickedCheck(t, tab.For(t)) })
	t.Run("confirmation and notices", func(t *testing.T) { testConfirmation(t, tab.For(t)) })
	t.Run("failed plan", func(t *testing.T) { testFailedPlan(t, tab.For(t)) })
}

func serve(t *testing.T, handler http.Handler) string {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.URL
}

// withCommands offers actions, but has their dialogs show the command, so that nothing is planned.
func withCommands(f *fixture) http.Handler {
	readOnly, dialogs := *f.Site, http.NewServeMux()
	readOnly.Register(dialogs)
	f.Signer = signer
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.URL.Path, "/actions/") {
			dialogs.ServeHTTP(w, r)
		} else {
			f.ServeHTTP(w, r)
		}
	})
}

// refreshNow triggers a live update and waits until it has shown a text.
func refreshNow(tab *browser.Page, selector, text string) {
	tab.Eval("document.dispatchEvent(new Event('visibilitychange'))")
	tab.Wait("document.querySelector(%s).textContent.includes(%s)", selector, text)
}

var signer = &Signer{Key: "SHA256:uNiVztksCsDhcc0u9e8BujQXVUpKZIDTMczCvj3tD2s", Destination: "Git"}

func testLayout(t *testing.T, tab *browser.Page) {
	f := newFixture(healthy("prod", 4), failing("edge"), upgrading("staging"), stale("lab"), restoring("test"), drifted("observed"), holding("shop"))
	f.Signer, f.Inspect = signer, true
	base := serve(t, f)
	agent := newFixture(healthy("prod", 4), healthy("staging", 1), drifted("observed"))
	agent.data.Agent = &Agent{Commit: "7d1e5ca0c0ffee11", Subject: "Add two workers", Author: "ops", LastPoll: ago(0), Leases: []Lease{{Held: true}}}
	readOnly := serve(t, agent)
	for name, url := range map[string]string{
		"fleet": readOnly, "fleet-failing": base,
		"cluster": base + "/clusters/prod", "cluster-failing": base + "/clusters/edge", "cluster-upgrading": base + "/clusters/staging", "cluster-stale": base + "/clusters/lab",
		"node": base + "/clusters/prod/machines/cp-2", "node-failing": base + "/clusters/edge/machines/cp-3",
		"backups": base + "/clusters/prod/backups", "backups-failing": base + "/clusters/edge/backups",
		"history": base + "/clusters/prod/history", "cluster-restoring": base + "/clusters/test", "node-quorum": base + "/clusters/edge/machines/cp-1",
		"operations": base + "/clusters/prod/operations", "operations-failing": base + "/clusters/edge/operations",
		"operation": base + "/clusters/prod/operations/restore-1", "operation-failing": base + "/clusters/edge/operations/reboot-2",
		"cluster-held": base + "/clusters/shop", "node-held": base + "/clusters/shop/machines/w-1",
		"cluster-drifted": base + "/clusters/observed", "node-drifted": base + "/clusters/observed/machines/w-1",
		"cluster-read-only": readOnly + "/clusters/observed", "node-read-only": readOnly + "/clusters/observed/machines/w-1", "backups-read-only": readOnly + "/clusters/prod/backups",
		"restore": base + "/clusters/edge/actions/etcd-restore", "command": readOnly + "/clusters/prod/actions/remove?target=w-1",
	} {
		tab.Open(url)
		for _, width := range []int{390, 1440} {
			tab.Resize(width, 900)
			require.EqualValues(t, width, tab.Eval("document.documentElement.scrollWidth"), "%s scrolls sideways", name)
			require.Empty(t, tab.Eval("[...document.querySelectorAll('.badge, .tag')].filter(e => e.offsetHeight > 26).map(e => e.textContent)"), "wrapped in %s", name)
			require.Equal(t, true, tab.Eval("(document.querySelector('.evidence section:last-child li, #machines tbody')?.getBoundingClientRect().top ?? 0) < 850"),
				"the machines, or the evidence of a failure, are out of view in %s", name)
			tab.Screenshot(fmt.Sprint(name, "-", width))
		}
	}
	tab.Open(base + "/clusters/edge")
	const background = "getComputedStyle(document.body).backgroundColor"
	light := tab.Eval(background)
	tab.SetColorScheme("dark")
	require.NotEqual(t, light, tab.Eval(background))
	tab.Screenshot("cluster-dark")
	tab.SetColorScheme("light")
}

func testLiveUpdates(t *testing.T, tab *browser.Page) {
	f := newFixture(healthy("prod", 40))
	var down atomic.Bool
	handler := withCommands(f)
	tab.Open(serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if down.Load() {
			panic(http.ErrAbortHandler)
		}
		handler.ServeHTTP(w, r)
	})) + "/clusters/prod")
	tab.Click("#danger summary")
	tab.Click("[data-dialog=etcd-restore]")
	tab.Fill("[name=reason]", "half typed")
	tab.WaitText("dialog .command", "--reason 'half typed'")
	scrolled := tab.Eval("scrollY")
	require.Greater(t, scrolled, 500.0)

	changed := healthy("prod", 40)
	changed.Machines[5].TalosVersion = "v1.13.9"
	f.set(changed)
	tab.Wait("document.querySelector('#machines').textContent.includes('v1.13.9')")
	require.Equal(t, scrolled, tab.Eval("scrollY"))
	require.Equal(t, "half typed", tab.Eval("document.querySelector('dialog[open]').contains(document.activeElement) && document.activeElement.value"))
	tab.Click("dialog [data-copy]")
	tab.WaitText("dialog [data-copy]", "Copied")
	tab.Press("Escape")

	down.Store(true)
	refreshNow(tab, "#offline", "This page is stale")
	tab.WaitText("#offline", "Ichor is not responding")
	tab.Screenshot("offline")
	down.Store(false)
	f.set(stale("prod"))
	refreshNow(tab, "main", "This status is stale")
	require.Equal(t, true, tab.Eval("document.querySelector('#offline').hidden"))
}

func testKeyboard(t *testing.T, tab *browser.Page) {
	f := newFixture(healthy("prod", 2))
	tab.Open(serve(t, withCommands(f)) + "/clusters/prod")
	tab.Press("/")
	tab.Type("cp-2")
	tab.Wait("document.querySelectorAll('#machines tbody tr').length === 1")
	f.set(failing("prod")) // Alerts appear above the filter.
	refreshNow(tab, "main", "Held approvals")
	require.Equal(t, "cp-2", tab.Eval("document.activeElement.value"))
	f.set(healthy("prod", 2))
	tab.Press("Tab")
	tab.Press("Enter")
	tab.Wait("document.querySelector('#actions') && document.readyState === 'complete'")

	tab.Eval("document.querySelector('#actions summary').focus()")
	tab.Press("ArrowDown")
	tab.Eval("document.querySelector('#stats dd').textContent = ''")
	refreshNow(tab, "#stats", "Control plane")
	require.Equal(t, "reboot", tab.Eval("document.querySelector('#actions').open && document.activeElement.dataset.dialog"))
	tab.Screenshot("menu")
	tab.Press("ArrowUp")
	tab.Press("Enter")
	tab.WaitText("dialog", "ichor node remove cp-2 --cluster prod")
	tab.Press("Escape")
	tab.Wait("!document.querySelector('dialog').open && document.activeElement.matches('#actions summary')")
}

// testStalePlan checks that a stale plan is replaced and must be confirmed again.
func testStalePlan(t *testing.T, tab *browser.Page) {
	f := newFixture(healthy("prod", 1))
	f.Signer = signer
	var plans, submissions atomic.Int32
	f.mux.HandleFunc("POST /clusters/{cluster}/actions/{action}", func(w http.ResponseWriter, _ *http.Request) {
		f.WriteReview(w, Review{SubmitURL: "/submit", Key: signer.Key, Plan: &Plan{
			OperationPlan: opplan.OperationPlan{Steps: []string{fmt.Sprint("plan ", plans.Add(1))}, Confirm: "w-1"},
		}})
	})
	f.mux.HandleFunc("POST /submit", func(w http.ResponseWriter, _ *http.Request) {
		submissions.Add(1)
		f.WriteError(w, http.StatusConflict, ErrStale)
	})
	tab.Open(serve(t, f) + "/clusters/prod/machines/w-1")
	tab.Click("#actions summary")
	tab.Click("[data-dialog=shutdown]")
	tab.WaitText("dialog", "plan 1")
	require.Equal(t, "w-1", tab.Eval("document.querySelector('.typed [data-copy]').dataset.copy"))
	tab.Fill("#confirm", "w-1")
	tab.Screenshot("confirm")
	tab.DoubleClick("#submit")
	tab.WaitText("dialog", "plan 2")
	require.Contains(t, tab.Text("#errors"), "out of date")
	require.Equal(t, "", tab.Eval("document.querySelector('#confirm').value"))
	require.EqualValues(t, 1, submissions.Load())
}

// testUntickedCheck checks that a phone shows the box that an error asks for.
func testUntickedCheck(t *testing.T, tab *browser.Page) {
	f := newFixture(healthy("prod", 1))
	f.Signer = signer
	f.mux.HandleFunc("POST /clusters/{cluster}/actions/{action}", func(w http.ResponseWriter, _ *http.Request) {
		f.WriteReview(w, Review{SubmitURL: "/submit", Key: signer.Key, Plan: &Plan{
			OperationPlan: opplan.OperationPlan{Steps: slices.Repeat([]string{"a step"}, 30), Confirm: "w-1"},
			Checks:        []Check{{Name: "override", Label: "Sign as an override", Help: "This needs a permission that allows destroying data and skipping safeguards."}},
		}})
	})
	f.mux.HandleFunc("POST /submit", func(w http.ResponseWriter, _ *http.Request) {
		f.WriteError(w, http.StatusUnprocessableEntity, errors.New("tick “Sign as an override” to continue; nothing was signed"))
	})
	tab.Resize(390, 660)
	tab.Open(serve(t, f) + "/clusters/prod/machines/w-1")
	tab.Click("#actions summary")
	tab.Click("[data-dialog=remove]")
	tab.WaitText("dialog", "a step")
	tab.Click("#submit")
	tab.WaitText("#errors", "to continue")
	const visible = "(box => { const r = box.getBoundingClientRect(); return document.elementFromPoint(r.x + 8, r.y + 8) === box })(document.querySelector('[value=override]'))"
	require.Equal(t, true, tab.Eval(visible))
	tab.Resize(390, 480)
	tab.Wait(visible)
	tab.Screenshot("unticked-390")
}

// testConfirmation checks that a reason keeps the confirmation, that another plan does not, and that
// notices go away.
func testConfirmation(t *testing.T, tab *browser.Page) {
	f := newFixture(healthy("prod", 1))
	f.Signer = signer
	f.mux.HandleFunc("POST /clusters/{cluster}/actions/{action}", func(w http.ResponseWriter, r *http.Request) {
		f.WriteReview(w, Review{SubmitURL: "/submit", Key: signer.Key, Plan: &Plan{
			OperationPlan: opplan.OperationPlan{Steps: []string{"skip: " + r.FormValue("skipDrain")}, Confirm: "w-1"},
			Lines:         []string{r.FormValue("reason")}, Checks: []Check{{Name: "override", Label: "Sign as an override"}},
		}})
	})
	f.mux.HandleFunc("POST /submit", func(w http.ResponseWriter, _ *http.Request) {
		f.WriteNotice(w, Notice{Title: "Submitted", Link: "View", URL: "/"})
	})
	const confirmation = "document.querySelector('[value=override]').checked + ' ' + document.querySelector('#confirm').value"
	open := func() {
		tab.Click("#actions summary")
		tab.Click("[data-dialog=shutdown]")
		tab.Wait("document.querySelector('#review[data-submit]')")
	}
	tab.Resize(1440, 900)
	tab.Open(serve(t, f) + "/clusters/prod/machines/w-1")
	open()
	tab.Click("[value=override]")
	tab.Fill("#confirm", "w-1")
	tab.Fill("[name=reason]", "new fan")
	tab.Wait("document.querySelector('#review pre').textContent.includes('new fan')")
	require.Equal(t, "true w-1", tab.Eval(confirmation))
	tab.Click("[name=skipDrain]")
	tab.WaitText("#errors", "The plan has changed")
	require.Equal(t, "false ", tab.Eval(confirmation))

	tab.Eval("void (window.timers = [], window.setTimeout = (set => (run, ms) => ms >= 30000 ? timers.push(run) : set(run, ms))(setTimeout))")
	tab.Click("#submit")
	tab.WaitText(".notice", "Submitted")
	open()
	tab.Click("#submit")
	tab.Wait("timers.length === 2")
	require.EqualValues(t, 1, tab.Eval("document.querySelectorAll('.notice').length"))
	tab.Eval("timers.forEach(run => run())")
	require.EqualValues(t, 0, tab.Eval("document.querySelectorAll('.notice').length"))
}

// testFailedPlan checks that a phone shows the advice of an error, and no command.
func testFailedPlan(t *testing.T, tab *browser.Page) {
	f := newFixture(healthy("prod", 1))
	f.Signer = signer
	f.mux.HandleFunc("POST /clusters/{cluster}/actions/{action}", func(w http.ResponseWriter, _ *http.Request) {
		raw := &DetailedError{Summary: "cannot push to branch main", Err: errors.New(strings.Repeat("remote: declined ", 100))}
		f.WriteError(w, http.StatusUnprocessableEntity, failure.New(raw, "use --via-state"))
	})
	tab.Resize(390, 660)
	tab.Open(serve(t, f) + "/clusters/prod/machines/w-1")
	tab.Click("#actions summary")
	tab.Click("[data-dialog=reboot]")
	tab.WaitText("#errors", "use --via-state")
	require.Equal(t, true, tab.Eval("(e => e.scrollHeight <= e.clientHeight)(document.querySelector('#errors'))"))
	require.NotContains(t, tab.Text("dialog"), "ichor node reboot")
	tab.Screenshot("failed-plan-390")
}
