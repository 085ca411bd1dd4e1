package web

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
)

func TestMetrics_Etcd(t *testing.T) {
	b := newBench(t, nil)
	b.agent.report.Clusters[0].Heartbeat = &statefile.Heartbeat{Progress: statefile.Progress{Details: &clusterstate.Details{Etcd: &clusterstate.EtcdSummary{
		Alarms:  []string{"NOSPACE"},
		Members: []clusterstate.EtcdMemberSummary{{Machine: "cp-1", DBSize: 900, DBSizeInUse: 300, Quota: 1000}, {Machine: "down"}, {Machine: "unlimited", DBSize: 5}},
	}}}}
	text := b.get("/metrics").Body.String()
	for _, line := range []string{
		`ichor_etcd_db_size_bytes{cluster="prod",machine="cp-1"} 900`,
		`ichor_etcd_db_size_in_use_bytes{cluster="prod",machine="cp-1"} 300`,
		`ichor_etcd_db_quota_bytes{cluster="prod",machine="cp-1"} 1000`,
		`ichor_etcd_alarm{alarm="NOSPACE",cluster="prod"} 1`,
	} {
		require.Contains(t, text, "\n"+line+"\n")
	}
	require.NotContains(t, text, `machine="down"`)
	require.NotContains(t, text, `quota_bytes{cluster="prod",machine="unlimited"}`)
}
