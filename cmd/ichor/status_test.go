package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/command/root"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/reconcile/setup"
	"ichor.maesh.dev/statefile/clusterstate"
)

func TestStatus_Text(t *testing.T) {
	b := newStateBench(t)
	state := &clusterstate.State{Cluster: clusterstate.ClusterIdentity{Name: "prod"}, Ready: clusterstate.NewReadiness(clusterstate.Condition{Status: true, Reason: "Ready"}),
		Machines: map[string]*clusterstate.MachineState{}, Backups: map[string]*clusterstate.BackupState{"hourly": {}}}
	for _, name := range []string{"w-1", "w-10"} {
		state.Machines[name] = &clusterstate.MachineState{Ready: clusterstate.NewReadiness(clusterstate.Condition{Reason: "Waiting", Message: diag.New("w-1 goes first")}),
			Conditions: clusterstate.NewConditions([]clusterstate.Condition{{Type: "UpgradePending", Status: true, Message: diag.New(name + " runs v1.13.5")}, {Type: "NotInEffect", Message: diag.New("over")}})}
	}
	require.NoError(t, b.agent().Create(t.Context(), state))
	b.heartbeat(time.Now().Add(-2 * time.Hour))

	code, out, _ := b.run("status", "--state", "file://"+b.state)
	require.Equal(t, cli.ExitNo, code, out)
	require.Contains(t, out, "cluster prod: fault\n  health: Unknown: ")
	require.Contains(t, out, "\n  sync: unknown (last reported as pending) for commit ")
	require.Regexp(t, `\n  w-1 +unknown +Unknown\n`, out)
	require.Regexp(t, `\n  hourly +unknown +Unknown `, out)
	require.Regexp(t, `confirmed 2h\w+ ago; the agent's last heartbeat was at `, out)

	code, out, _ = b.run("status", "--state", "file://"+b.state, "--max-age", "3h")
	require.Equal(t, cli.ExitWaiting, code, out)
	require.Contains(t, out, "\n\n  MACHINE")
	require.Contains(t, out, "\n  Waiting (w-1, w-10): w-1 goes first\n  UpgradePending (w-1, w-10): w-1 runs v1.13.5 (likewise for the others)\n\n  BACKUP")
}

func TestStateCredentials_AreReloaded(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
		w.Header().Set("ETag", `"1"`)
		fmt.Fprint(w, r.Header.Get("Authorization"))
	}))
	defer server.Close()
	f := &cli.StateFlags{URL: "s3://state/prod", Endpoint: server.URL, Credentials: filepath.Join(t.TempDir(), "keys")}
	require.NoError(t, os.WriteFile(f.Credentials, []byte("{accessKeyID: first, secretAccessKey: old-secret}"), 0o600))
	scrubber := scrub.New()
	store, err := f.Backend().Open(t.Context(), scrubber, setup.ForAgent)
	require.NoError(t, err)
	defer store.Close()

	for _, content := range []string{"{accessKeyID: second, secretAccessKey: new-secret}", "{accessKeyID: half-writ"} {
		require.NoError(t, os.WriteFile(f.Credentials, []byte(content), 0o600))
		object, err := store.Get(t.Context(), "a", "")
		require.NoError(t, err)
		require.Contains(t, string(object.Data), "Credential=second/")
	}
	require.Equal(t, scrub.Hidden, scrubber.Text("new-secret"))
}

func TestStatus_RetiredClusterCountsOnlyIfNamed(t *testing.T) {
	b := newStateBench(t)
	retired := &clusterstate.State{Cluster: clusterstate.ClusterIdentity{Name: "prod"}, Ready: clusterstate.NewReadiness(clusterstate.Condition{Reason: "NoCluster"})}
	require.NoError(t, b.agent().Create(t.Context(), retired))
	status := func(args ...string) int {
		a := &cli.App{Terminal: &cli.Terminal{Out: io.Discard, Err: io.Discard}, Clock: clock.RealClock{}, Getenv: func(string) string { return "" }}
		return root.Execute(t.Context(), a, append([]string{"status", "--state", "file://" + b.state}, args...))
	}
	require.Equal(t, 0, status())
	require.Equal(t, 1, status("prod"))
}

func TestStatus_FailsWhileTheAgentIsDown(t *testing.T) {
	c := status.ClusterStatus{Ready: true, Reason: "Ready", Freshness: &status.Freshness{Observed: true, AgentDown: true}}
	c.Assess()
	require.Equal(t, status.VerdictFault, c.Verdict.Status)
}
