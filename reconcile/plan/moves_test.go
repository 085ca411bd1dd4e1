package plan_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPlan_ExplainsAddressAndHostnameChanges(t *testing.T) {
	base := newRepository(t)
	base.edit("clusters/prod/cluster.yaml", "10.0.0.9", "10.0.0.11")
	r := base.copy()
	r.edit("clusters/prod/machines/cp-1.yaml", "10.0.0.11", "10.0.0.99")
	r.edit("clusters/prod/machines/w-1.yaml", "  role:", "  hostname: db-1\n  role:")
	cluster := r.planned(base, nil).Clusters[0]
	notes := strings.Join(cluster.Notes, "\n")
	require.Contains(t, notes, "cp-1 moves from 10.0.0.11 to 10.0.0.99")
	require.Contains(t, notes, "the cluster's endpoint is the old address of cp-1")
	require.Contains(t, notes, "w-1 registers a new Kubernetes Node")
	require.Len(t, cluster.Reboots, 1)
}
