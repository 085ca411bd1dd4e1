package manual

import (
	"os"
	"os/exec"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/support/tier"
)

// metrics are those of backups that docs/output.md names; package web serves them.
var metrics = []string{
	"ichor_etcd_backup_duration_seconds", "ichor_etcd_backup_failures_total", "ichor_etcd_backup_last_drill_timestamp_seconds",
	"ichor_etcd_backup_last_success_timestamp_seconds", "ichor_etcd_backup_size_bytes",
}

// plannedDowntimeRules is the rule that docs/monitoring.md shows, as a file that promtool can read.
const plannedDowntimeRules = testdata + "planned-downtime-rules.yaml"

func TestTheAlertRulesAskForMetricsThatThereAre(t *testing.T) {
	text, err := os.ReadFile("../examples/backup-rules.yaml")
	require.NoError(t, err)
	asked := regexp.MustCompile(`\bichor_\w+`).FindAllString(string(text), -1)
	slices.Sort(asked)
	require.Equal(t, append([]string{"ichor_cluster_shutdown"}, metrics...), slices.Compact(asked))
	page, err := os.ReadFile("output.md")
	require.NoError(t, err)
	for _, metric := range metrics {
		require.Contains(t, string(page), "`"+metric+"`")
	}
}

func TestPrometheusReadsTheAlertRules(t *testing.T) {
	tier.Program(t, "promtool")
	page, err := os.ReadFile("output.md")
	require.NoError(t, err)
	for _, file := range []string{"../examples/backup-rules.yaml", "../examples/agent-rules.yaml", plannedDowntimeRules} {
		out, err := exec.Command("promtool", "check", "rules", file).CombinedOutput()
		require.NoError(t, err, string(out))
		rules, err := os.ReadFile(file)
		require.NoError(t, err)
		used := regexp.MustCompile(`\bichor_\w+`).FindAllString(string(rules), -1)
		require.NotEmpty(t, used)
		for _, metric := range used {
			require.Contains(t, string(page), "\n| `"+metric+"` |", file)
		}
	}
}

func TestAlertRules(t *testing.T) {
	tier.Program(t, "promtool")
	out, err := exec.Command("promtool", "test", "rules", testdata+"upgrade-alerts.yaml", testdata+"lifecycle-alerts.yaml",
		testdata+"etcd-alerts.yaml", testdata+"planned-downtime-alerts.yaml").CombinedOutput()
	require.NoError(t, err, string(out))
}

func TestPlannedDowntime_PageShowsTheTestedRule(t *testing.T) {
	rules, err := os.ReadFile(plannedDowntimeRules)
	require.NoError(t, err)
	page, err := os.ReadFile("monitoring.md")
	require.NoError(t, err)
	require.Contains(t, string(page), "```yaml\n"+string(rules)+"```\n")
}
