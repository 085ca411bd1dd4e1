package manual

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
)

var update = flag.Bool("update", false, "rewrite the table of durations in limits.md")

// durationTable matches the generated table, and captures the comments around it.
var durationTable = regexp.MustCompile(`(?s)(<!-- BEGIN durations[^\n]*\n).*(<!-- END durations -->)`)

type durationRow struct {
	what    string
	value   time.Duration
	setting string
}

// durationRows lists the durations that users meet, in the order of the page.
func durationRows(t *testing.T) []durationRow {
	at := func(place string) time.Duration { return durationAt(t, place) }
	return []durationRow{
		{"The agent polls Git every", at("cmd/ichor/internal/command/agentcmd/agent.go:--interval"), "--interval"},
		{"The agent observes an idle cluster every", at(engineTiming + "Steady"), ""},
		{"A standby agent takes over after", at("statefile/lease.go:LeaseTTL"), ""},
		{"A stored status becomes `Unknown` after", at("reconcile/report/status/age.go:DefaultMaxAge"), "--max-age"},

		{"A machine is healthy once ready for", at(engineTiming + "Quiet"), ""},
		{"A worker rolls back an unconfirmed config after", at(engineTiming + "TryTimeout"), ""},
		{"A control plane does so after", at(engineTiming + "ControlPlaneTry"), ""},
		{"A machine must return from a reboot within", at(engineTiming + "Return"), ""},
		{"A config that boots unhealthy is rolled back after", at(engineTiming + "ComeBack"), ""},
		{"A drain fails after", schema.DrainSpec{}.Limit(), "rollout.drain.timeout"},
		{"A health gate must hold for", schema.HealthGate{}.Hold(), "rollout.gates[].for"},
		{"A closed gate is reported after", schema.HealthGate{}.Limit(), "rollout.gates[].timeout"},
		{"A wait for storage is reported after", schema.StorageSpec{}.Limit(), "rollout.storage.timeout"},
		{"Workloads are watched after the last change for", at("reconcile/engine/trial/waits.go:SettlingTime()"), "rollout.workloads.settle"},
		{"Worse workloads fail the commit after", new(schema.WorkloadsSpec).Limit(), "rollout.workloads.timeout"},
		{"An image pull may take", at(engineTiming + "PullTimeout()"), ""},
		{"An install may take", at(engineTiming + "Install"), ""},
		{"A wait without progress is `Stalled` after", at("problem/reason/waits.go:WaitLimit"), ""},

		{"An operation must start within", at("reconcile/runop/draft.go:DefaultLife"), "--expires"},
		{"A restore without review must start within", at("reconcile/engine/ops/restore_expiry.go:RestoreLife"), "--expires"},
		{"An operation pauses on an unmet precondition after", at(engineTiming + "Patience"), ""},
		{"A shut-down machine counts as off after", at(engineTiming + "Silent"), ""},
		{"The state keeps an expired operation for", at("operation/retention.go:Retention"), ""},

		{"A failed backup is retried after", at("backup/schedule.go:retryAfter"), ""},
		{"Requested, pre-upgrade and pre-restore snapshots are kept for", at("backup/retention.go:undoLife"), ""},
		{"A restore must recover etcd within", at("recovery/timing.go:Recover"), ""},
		{"An agent continues an interrupted restore for", at("reconcile/restore.go:followed"), ""},

		{"An outage is announced after", at("reconcile/report/announce/incidents.go:grace"), ""},
		{"The agent sends a heartbeat every", at("cmd/ichor/internal/agent/reporter/heartbeat.go:heartbeatInterval"), ""},
		{"A kubeconfig is valid for", at("cmd/ichor/internal/command/accesscmd/kubeconfig.go:--ttl"), "--ttl"},
		{"A web session lasts", at("web/internal/login/login.go:sessionLife"), ""},
	}
}

func TestDurations_MatchTheCode(t *testing.T) {
	page := pages(t, "limits.md")["limits.md"]
	require.Regexp(t, durationTable, page)
	want := durationTable.ReplaceAllString(page, "${1}\n"+formatDurationRows(durationRows(t))+"\n${2}")
	if *update {
		require.NoError(t, os.WriteFile("limits.md", []byte(want), 0o644))
		return
	}
	require.Equal(t, want, page, "limits.md is stale; run: go test ./test/tools/manual -run TestDurations -update")
}

func formatDurationRows(rows []durationRow) string {
	var table strings.Builder
	table.WriteString("| What | How long | Setting |\n|---|---|---|\n")
	for _, row := range rows {
		fmt.Fprintf(&table, "| %s | %s |", row.what, inWords(row.value))
		if row.setting != "" {
			fmt.Fprintf(&table, " `%s`", row.setting)
		}
		table.WriteString(" |\n")
	}
	return table.String()
}

// inWords uses the largest unit that divides the duration, as in "90 seconds".
func inWords(d time.Duration) string {
	for _, unit := range []struct {
		name   string
		length time.Duration
	}{{"day", 24 * time.Hour}, {"hour", time.Hour}, {"minute", time.Minute}, {"second", time.Second}} {
		if d == unit.length {
			return "1 " + unit.name
		}
		if d%unit.length == 0 {
			return fmt.Sprintf("%d %ss", d/unit.length, unit.name)
		}
	}
	return d.String()
}
