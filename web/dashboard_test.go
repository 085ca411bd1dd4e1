package web

import (
	"encoding/json"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/support/statetest"
	"ichor.maesh.dev/test/support/tier"
)

// busyMetrics returns a scrape in which every panel of the dashboard has something to show.
func busyMetrics(t *testing.T) string {
	b := newBench(t, nil)
	c := &b.agent.report.Clusters[0]
	c.Heartbeat = &statefile.Heartbeat{RenewedAt: noon, Progress: statefile.Progress{Current: true, LastSuccess: &clusterstate.Commit{Hash: "900d"},
		Details: &clusterstate.Details{Etcd: &clusterstate.EtcdSummary{Members: []clusterstate.EtcdMemberSummary{{Machine: "cp-1", DBSize: 900, Quota: 1000}}}}}}
	c.State.Upgrade = &clusterstate.Upgrade{Stage: "Talos", Left: 1}
	c.State.Authorities = map[string]clusterstate.Authority{"os": {NotAfter: noon}}
	for _, m := range c.State.Machines {
		m.Managed, m.MemberID = true, "1"
	}
	c.State.Machines["w-1"].Unhealthy = &clusterstate.Unhealthy{}
	statetest.SetReason(&c.State.Machines["w-1"].Ready, "UpgradeStopped")
	return b.get("/metrics").Body.String()
}

func TestMetrics_HealthAndSync(t *testing.T) {
	text := busyMetrics(t)
	for _, line := range []string{
		`ichor_cluster_verdict{cluster="prod",verdict="fault"} 1`,
		`ichor_cluster_verdict{cluster="prod",verdict="ok"} 0`,
		`ichor_cluster_health{cluster="prod",status="Degraded"} 1`,
		`ichor_cluster_health{cluster="prod",status="Healthy"} 0`,
		`ichor_cluster_sync{cluster="prod",result="failure"} 1`,
		`ichor_cluster_revision_info{attempted="7d1e5ca0c0ffee",cluster="prod",successful="900d"} 1`,
		`ichor_machine_healthy{cluster="prod",machine="cp-1"} 1`,
		`ichor_machine_healthy{cluster="prod",machine="w-1"} 0`,
	} {
		require.Contains(t, text, "\n"+line+"\n")
	}
}

// Prometheus's own engine evaluates each query on the series of two agents, as during a failover.
func TestDashboard_EveryQueryHasAResult(t *testing.T) {
	tier.Program(t, "promtool")
	type object = map[string]any
	var series, queries []object
	for line := range strings.Lines(busyMetrics(t)) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		at := strings.LastIndex(line, " ")
		name, labels, _ := strings.Cut(strings.TrimSuffix(line[:at], "}"), "{")
		for _, instance := range []string{"a", "b"} {
			series = append(series, object{"series": name + `{instance="` + instance + `",` + labels + "}", "values": strings.TrimSpace(line[at:])})
		}
	}
	text, err := os.ReadFile("../examples/grafana-dashboard.json")
	require.NoError(t, err)
	var dashboard struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	require.NoError(t, json.Unmarshal(text, &dashboard))
	for _, panel := range dashboard.Panels {
		for _, target := range panel.Targets {
			expr := "count(" + strings.ReplaceAll(target.Expr, "$cluster", ".+") + ") > bool 0"
			queries = append(queries, object{"expr": expr, "eval_time": "0m", "exp_samples": []object{{"labels": "{}", "value": 1}}})
		}
	}
	require.Greater(t, len(queries), 10)
	tests, err := json.Marshal(object{"tests": []object{{"interval": "1m", "input_series": series, "promql_expr_test": queries}}})
	require.NoError(t, err)
	out, err := exec.Command("promtool", "test", "rules", writeFile(t, string(tests))).CombinedOutput()
	require.NoError(t, err, string(out))
}
