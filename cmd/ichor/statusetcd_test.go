package main

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/statefile"
)

func TestStatus_EtcdSizes(t *testing.T) {
	status := reconcile.StatusOf(&statefile.State{}, nil)
	status.Etcd = &statefile.EtcdSummary{Members: []statefile.EtcdMemberSummary{
		{Machine: "cp-1", Leader: true, DBSize: 64 << 20, DBSizeInUse: 16 << 20, Quota: 2 << 30}, {Machine: "cp-2"},
	}}
	var out strings.Builder
	(&app{verbose: true, terminal: &terminal{out: &out}}).printCluster(status)
	require.Contains(t, out.String(), `
  ETCD MEMBER  LEADER  SIZE      IN USE    QUOTA
  cp-1         true    64.0 MiB  16.0 MiB  2.0 GiB
  cp-2         false   -         -         -
`)
	encoded, err := json.Marshal(status)
	require.NoError(t, err)
	require.Contains(t, string(encoded), `"dbSize":67108864,"dbSizeInUse":16777216,"quota":2147483648}`)
}
