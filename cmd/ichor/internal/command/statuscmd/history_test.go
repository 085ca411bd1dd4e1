package statuscmd

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/screen"
)

func TestHistory_StaysATableWithLongNamesAndReasons(t *testing.T) {
	var out strings.Builder
	a := &cli.App{Terminal: &cli.Terminal{Out: screen.New(&out, func() (int, int) { return 100, 24 })}}
	at := time.Date(2026, 11, 30, 12, 0, 0, 0, time.UTC)
	require.NoError(t, PrintHistory(a, []historyRow{
		{Cluster: "prod", Type: "operation", Name: "20261130-etcd-restore-prod-2", Outcome: "Completed", Summary: "etcd-restore prod", Author: "ops", StartedAt: at},
		{Cluster: "prod", Type: "commit", Name: strings.Repeat("ab", 20), Outcome: "failure", Reason: "WorkloadsRegressed", Summary: "tune", Author: "Alice Liddell", StartedAt: at},
	}))
	require.Equal(t, `STARTED (UTC)  NAME                          OUTCOME    AUTHOR         SUMMARY
Nov 30 12:00   20261130-etcd-restore-prod-2  Completed  ops            etcd-restore prod
Nov 30 12:00   abababababab                  failure    Alice Liddell  (WorkloadsRegressed) tune
`, out.String())
}

func TestHistory_Since(t *testing.T) {
	now := time.Date(2026, 12, 3, 12, 30, 0, 0, time.UTC) // A Thursday.
	for value, want := range map[string]string{
		"90m": "12-03 11:00", "1d": "12-02 12:30", "2w": "11-19 12:30", "3 hours ago": "12-03 09:30", "2.days": "12-01 12:30",
		"today": "12-03 00:00", "yesterday": "12-02 00:00", "Tuesday": "12-01 00:00", "friday": "11-27 00:00",
		"2026-11-29": "11-29 00:00", "2026-11-29 10:15": "11-29 10:15", "2026-11-29T10:15:00+01:00": "11-29 09:15",
	} {
		got, err := parseSince(value, now)
		require.NoError(t, err)
		require.Equal(t, want, got.UTC().Format("01-02 15:04"), value)
	}
	for _, value := range []string{"-1h", "1", "d", "2026-13-01"} {
		_, err := parseSince(value, now)
		require.Error(t, err, value)
	}
}

func TestHistory_FitsNarrowTerminals(t *testing.T) {
	at := time.Date(2026, 11, 30, 12, 0, 0, 0, time.UTC)
	rows := []historyRow{
		{Cluster: "prod", Type: "operation", Name: "20261130-etcd-restore-prod-2", Outcome: "Completed", Summary: "etcd-restore prod", Author: "ops", StartedAt: at},
		{Cluster: "prod", Type: "commit", Name: strings.Repeat("ab", 20), Outcome: "failure", Reason: "ValidationFailed",
			Summary: "add a registry mirror", Author: "alice.liddell@example.com", StartedAt: at},
		{Cluster: "prod", Type: "commit", Name: strings.Repeat("cd", 20), Outcome: "success", Summary: "tune", StartedAt: at, LandedAt: at},
	}
	printed := func(columns int) string {
		var out strings.Builder
		a := &cli.App{Terminal: &cli.Terminal{Out: screen.New(&out, func() (int, int) { return columns, 24 })}}
		require.NoError(t, PrintHistory(a, rows))
		return out.String()
	}
	requireAligned := func(columns int) {
		text := printed(columns)
		summary := strings.Index(text, "SUMMARY")
		for line := range strings.Lines(text) {
			cells := []rune(strings.TrimSuffix(line, "\n"))
			require.LessOrEqual(t, len(cells), columns, text)
			require.Greater(t, len(cells), summary, text)
			require.Equal(t, "  ", string(cells[summary-2:summary]), text)
		}
	}
	require.Contains(t, printed(80), "Nov 30 12:00")
	for _, cluster := range []string{"prod", "edge"} {
		rows[0].Cluster = cluster
		for columns := 60; columns <= 80; columns++ {
			requireAligned(columns)
		}
	}
}
