package web

import (
	"net/http"
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/support/statetest"
)

// hostile is a text that would do something wherever it isn't escaped.
func hostile(what string) string {
	return what + `<script>alert("1")</script><img src=x onerror=alert(1)>{{.}}` + "\x1b[2J\x1b]0;owned\x07\u202etxt\u0000'\"&amp;\r\nnext"
}

func hostileReport() reconcile.Report {
	s := &clusterstate.State{SchemaVersion: clusterstate.SchemaVersion, Cluster: clusterstate.ClusterIdentity{Name: hostile("prod"), ID: hostile("id")},
		Revision: clusterstate.RevisionState{Observed: hostile("observed"), Applied: hostile("applied"), Problem: diag.New(hostile("problem")),
			NotYet: []string{hostile("notyet")}, Refused: &clusterstate.RefusedRevision{Commit: hostile("commit"), Findings: []diag.Message{diag.New(hostile("finding"))}}},
		Ready:   clusterstate.NewReadiness(clusterstate.Condition{Reason: hostile("reason"), Message: diag.New(hostile("message"))}),
		Flights: statetest.Calling(&clusterstate.Intent{Action: hostile("action"), Machine: hostile("target"), Outcome: clusterstate.Outcome(hostile("outcome")), At: noon.Add(-time.Minute)}),
		Lock:    &clusterstate.Lock{Holder: hostile("holder"), Reason: diag.New(hostile("lock")), Since: noon.Add(-time.Hour)},
		Machines: map[string]*clusterstate.MachineState{hostile("cp"): {Role: hostile("role"), Address: hostile("address"), TalosVersion: hostile("talos"),
			Ready: clusterstate.NewReadiness(clusterstate.Condition{Reason: hostile("down"), Message: diag.New(hostile("why"))})}},
	}
	s.Backups = map[string]*clusterstate.BackupState{hostile("backup"): {Ready: clusterstate.NewReadiness(clusterstate.Condition{Reason: hostile("stale"), Message: diag.New(hostile("message"))}),
		LastError: diag.New(hostile("error")), Drill: &clusterstate.BackupDrill{Snapshot: hostile("snapshot"), At: noon.Add(-time.Hour), Problem: diag.New(hostile("drill")),
			Resources: map[string]int64{hostile("resource"): 1}},
		Snapshots: []clusterstate.BackupSnapshot{{Name: hostile("snapshot"), Time: noon.Add(-time.Hour), Size: 1, Drill: clusterstate.DrillResult(hostile("failed"))}}}}
	s.Operations = []*clusterstate.OperationState{{Name: hostile("operation"), Digest: "ab", Kind: hostile("kind"), Action: hostile("act"), Target: hostile("machine"),
		Phase: clusterstate.OperationPaused, Pause: 1, Step: hostile("step"), Steps: []clusterstate.OperationStep{{Name: hostile("step"), At: noon.Add(-time.Minute)}},
		Signer: hostile("signer"), Message: diag.New(hostile("says")), Failure: diag.New(hostile("failure")), FirstSeen: noon.Add(-time.Hour), StartedAt: noon.Add(-time.Hour)}}
	s.RefusedMore = 3
	r := working(reconcile.ClusterReport{Name: s.Cluster.Name, Ready: readout.Show(readout.Of(s.Ready), "prod"), State: s})
	r.Newest = &gitsource.Revision{Commit: hostile("newest"), Subject: hostile("subject"), Author: hostile("author")}
	r.Git = hostile("git")
	r.Leases = append(r.Leases, statefile.LeaseStatus{Holder: hostile("other"), Problem: hostile("lease")})
	return r
}

// hostilePages are the pages that hostileReport has.
var hostilePages = []string{"", "/backups", "/operations", "/machines/" + url.PathEscape(hostile("cp")), "/operations/" + url.PathEscape(hostile("operation"))}

func TestAHostileStateIsOnlyTextOnThePage(t *testing.T) {
	b := newBench(t, nil)
	b.agent.report = hostileReport()
	requireHarmless(t, b.get("/").Body.String())
	for _, page := range hostilePages {
		answer := b.get("/clusters/" + url.PathEscape(hostile("prod")) + page)
		require.Equal(t, http.StatusOK, answer.Code, page)
		requireHarmless(t, answer.Body.String())
		require.Contains(t, answer.Body.String(), "prod&lt;script&gt;")
	}
	for _, path := range []string{"/api/v1/status", "/api/v1/agent", "/metrics", "/readyz"} {
		text := b.get(path).Body.String()
		require.NotContains(t, text, "\x1b", path)
		require.NotContains(t, text, "\x00", path)
	}
}

func TestPages_AreReadOnly(t *testing.T) {
	b := newBench(t, nil)
	b.agent.report.Clusters[0].State.Machines["cp-1"].Managed = true
	const reboot = "/clusters/prod/actions/reboot?target=cp-1"
	require.Contains(t, b.get(reboot).Body.String(), "ichor node reboot cp-1 --cluster prod")
	require.NotContains(t, b.get(reboot).Body.String(), "data-signing")
	require.Equal(t, http.StatusMethodNotAllowed, b.ask(http.MethodPost, reboot, nil).Code)
	require.Contains(t, b.get("/").Body.String(), "More workers")
	require.Contains(t, b.get("/").Body.String(), "data-live")
	require.NotContains(t, b.get("/?refresh=off").Body.String(), "data-live")
}

func TestNoSecretStandsOnAnyPage(t *testing.T) {
	b := newBench(t, nil)
	const known = "a-secret-that-the-agent-knows"
	b.config.Scrubber.Add(known)
	b.agent.report.Git = "https://user:" + known + "@git.example.com: denied"
	said := "the node said: " + known[:5] + "\x00" + known[5:] + " and " + known
	statetest.SetMessage(&b.agent.report.Clusters[0].State.Ready, diag.New(said))
	statetest.SetMessage(&b.agent.report.Clusters[0].State.Machines["w-1"].Ready, diag.New(said))
	b.agent.report.Leases[0].Problem = "access denied for " + known
	for _, path := range append([]string{pathReady}, everything...) {
		require.NotContains(t, b.get(path).Body.String(), known, path)
	}
	require.Contains(t, b.get("/clusters/prod").Body.String(), "the node said: (hidden) and (hidden)")
}
