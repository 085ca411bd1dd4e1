package await

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/report/status"
)

func TestCheck_RetiredClusterCountsOnlyIfItRefusesTheHead(t *testing.T) {
	retire := func(status *status.Status) *status.Status {
		c := &status.Clusters[0]
		c.Ready = false
		c.Reason = "NoCluster"
		c.Assess()
		return status
	}
	require.Equal(t, "ok", check(&Goal{}, retire(readyAt("b", "a"))))
	require.Contains(t, check(&Goal{}, retire(refusing("b", "a"))), "final fault")

	outdated := refusing("c", "b", "a")
	outdated.Clusters[0].Revision.Refused.Commit = "b"
	require.Equal(t, "ok", check(&Goal{}, retire(outdated)))
}
