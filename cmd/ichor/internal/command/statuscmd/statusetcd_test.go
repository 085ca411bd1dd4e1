package statuscmd

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/clusterstate"
)

func TestStatus_EtcdSizes(t *testing.T) {
	current := status.StatusOf(&clusterstate.State{}, nil)
	current.Etcd = &clusterstate.EtcdSummary{Members: []clusterstate.EtcdMemberSummary{
		{Machine: "cp-1", Leader: true, DBSize: 64 << 20, DBSizeInUse: 16 << 20, Quota: 2 << 30}, {Machine: "cp-2"},
	}}
	current.Machines = []status.MachineStatus{{Name: "cp-1"}, {Name: "cp-2"}}
	var out strings.Builder
	PrintCluster(&cli.App{Verbose: true, Terminal: &cli.Terminal{Out: &out}}, current)
	require.Contains(t, out.String(), `
  ETCD MEMBER  LEADER  SIZE      IN USE    QUOTA
  cp-1         true    64.0 MiB  16.0 MiB  2.0 GiB
  cp-2         false   -         -         -
`)
	encoded, err := json.Marshal(current)
	require.NoError(t, err)
	require.Contains(t, string(encoded), `"dbSize":67108864,"dbSizeInUse":16777216,"quota":2147483648}`)
}

func TestStatus_ShowsOnlyTablesThatMayExplainAProblem(t *testing.T) {
	tables := func(why string, volumeReady bool) []string {
		current := status.StatusOf(&clusterstate.State{}, nil)
		current.Etcd = &clusterstate.EtcdSummary{Members: []clusterstate.EtcdMemberSummary{{Machine: "cp-1", DBSize: 64 << 20}}}
		current.Backups = []status.BackupStatus{{Name: "hourly", Ready: true, LastSuccess: "2026-01-01T00:00:00Z"}}
		current.Machines = []status.MachineStatus{{Name: "cp-1", Role: "controlplane"},
			{Name: "w-1", Role: "worker", Volumes: []clusterstate.VolumeSummary{{ID: "u-data", Ready: volumeReady}}}}
		current.Problems = []status.Problem{{Reason: why, Machines: []string{"cp-1"}}}
		var out strings.Builder
		PrintCluster(&cli.App{Terminal: &cli.Terminal{Out: &out}}, current)
		return regexp.MustCompile(`\b(MACHINE|VOLUME|ETCD|BACKUP)\b`).FindAllString(out.String(), -1)
	}
	require.Equal(t, []string{"MACHINE"}, tables("NotReady", true))
	require.Equal(t, []string{"MACHINE", "VOLUME"}, tables("NotReady", false))
	require.Equal(t, []string{"MACHINE", "ETCD"}, tables("EtcdNearQuota", true))
	require.Equal(t, []string{"MACHINE", "ETCD"}, tables("DefragmentFailed", true))
}
