package web

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
)

func TestMetrics_CAsAndShutdown(t *testing.T) {
	b := newBench(t, nil)
	scrape := func() string { return b.get("/metrics").Body.String() }
	state := b.agent.report.Clusters[0].State
	state.Authorities = clusterstate.Authorities{"os": {NotAfter: time.Unix(2e9, 0)}}
	require.Contains(t, scrape(), "\n"+`ichor_ca_expiry_timestamp_seconds{ca="os",cluster="prod"} 2e+09`+"\n")

	op := &clusterstate.OperationState{Name: "off", Phase: clusterstate.OperationShutDown, Step: "shutdown"}
	state.Operations = []*clusterstate.OperationState{op}
	require.NotContains(t, scrape(), "ichor_cluster_shutdown", "one machine's shutdown suspends no alerts")
	op.Step, op.Shutdown = clusterstate.ShutdownOff, &clusterstate.ClusterShutdown{Prepared: true}
	require.Contains(t, scrape(), "\n"+`ichor_cluster_shutdown{cluster="prod",stage="off"} 1`+"\n")
	op.Phase = clusterstate.OperationPaused
	require.NotContains(t, scrape(), "ichor_cluster_shutdown")
}
