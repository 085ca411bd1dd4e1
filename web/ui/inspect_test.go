package ui

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/report/opplan"
)

func TestInspect_OfferedOnlyByTheOperator(t *testing.T) {
	f := newFixture(healthy("prod", 1))
	require.Equal(t, http.StatusNotFound, f.get(t, "/clusters/prod/machines/w-1/logs").code)
	require.NotContains(t, f.get(t, "/clusters/prod/machines/w-1").html, "/logs")
	require.Empty(t, f.get(t, "/clusters/prod").values("data-download"))

	f.Inspect, f.mux = true, http.NewServeMux()
	f.Register(f.mux)
	require.Contains(t, f.get(t, "/clusters/prod/machines/w-1").values("href"), "/clusters/prod/machines/w-1/logs")
	for path, code := range map[string]int{"w-1/logs": 200, "w-1/config": 200, "w-1/services": 200, "w-1/other": 404, "w-7/logs": 404, "w-1/logs?tail=-1": 400, "w-1/logs?tail=5001": 400} {
		require.Equal(t, code, f.get(t, "/clusters/prod/machines/"+path).code, path)
	}
	require.Equal(t, []string{"/clusters/prod/downloads/support"}, f.get(t, "/clusters/prod").values("data-download"), "read-only")
	f.Signer = signer
	require.Len(t, f.get(t, "/clusters/prod").values("data-download"), 2)

	query, err := ParseLogQuery(url.Values{"log": {"etcd"}, "tail": {"1000"}, "previous": {"on"}})
	require.NoError(t, err)
	require.Equal(t, LogQuery{"etcd", 1000, true}, query)
}

func TestReport_BoundedText(t *testing.T) {
	const secret = "a-secret-that-must-not-leak"
	const hostile = "<img src=x onerror=alert(1)>\x1b[2J" + secret
	f := newFixture()
	f.Scrubber.Add(secret)
	log, table := Text{Title: hostile, Log: true}, Table{Columns: []string{"Service", "State", "Health"}}
	for n := range 1000 {
		log.Lines = append(log.Lines, fmt.Sprint("line ", n, " ", hostile, strings.Repeat("x", 3940), secret))
		table.Rows = append(table.Rows, Row{Name: hostile, Detail: hostile, Status: hostile, Cells: []string{hostile}})
	}
	response := httptest.NewRecorder()
	f.WriteReport(response, Report{Problems: []Problem{{Message: hostile}}, Notes: []string{hostile}, Logs: []string{hostile}, Texts: []Text{log}, Tables: []Table{table}})
	body := response.Body.String()
	require.Less(t, len(body), 1_300_000)
	for _, want := range []string{"line 999 &lt;img", "738 lines are over the size limit", "800 more are not shown"} {
		require.True(t, strings.Contains(body, want), want)
	}
	for _, forbidden := range []string{"<img", "\x1b", secret[:8], "line 0 "} {
		require.False(t, strings.Contains(body, forbidden), forbidden)
	}
}

func TestPlan_ForDialog(t *testing.T) {
	plan := Plan{OperationPlan: opplan.OperationPlan{
		Warnings: []string{"emptyDir data is lost", "use --then reboot to verify it"}, Routine: []string{"emptyDir data is lost"},
		Blockers: []string{"use --gone, as in 'ichor node remove w-1 --gone'"}, Steps: []string{"w-1 is not drained (skipDrain)"},
	}}
	shown := plan.forDialog()
	require.Equal(t, []string{"use “Reboot into maintenance mode” to verify it"}, shown.Warnings)
	require.Equal(t, []string{"use “The machine is permanently off”, as in 'ichor node remove w-1 --gone'"}, shown.Blockers)
	require.Equal(t, []string{"w-1 is not drained (“Skip the drain”)"}, shown.Steps)
	require.Equal(t, "emptyDir data is lost", plan.Warnings[0], "the reviewed plan must not change")
}

func TestDiff_OfferedIfTheConfigDiffers(t *testing.T) {
	c := drifted("prod")
	setStatus(&c.Machines[0], "Adopting", "cp-1 differs from Git")
	f := newFixture(c)
	require.Contains(t, f.get(t, "/clusters/prod/machines/w-1").text(), "To see the diff, run ichor plan --live")
	require.NotContains(t, f.get(t, "/clusters/prod").html, "/config")
	f.Inspect = true
	for machine, want := range map[string]bool{"w-1": true, "cp-1": true, "cp-2": false} {
		url := "/clusters/prod/machines/" + machine
		require.Equal(t, want, strings.Contains(f.get(t, url).text(), "Show the diff"), machine)
		require.Equal(t, want, strings.Contains(f.get(t, "/clusters/prod").html, url+"/config"), machine)
	}
}
