package restorecheck

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDowngrade(t *testing.T) {
	nodes := Nodes{"cp-1": {Kubernetes: "v1.36", APIServer: "v1.36.2", Talos: "v1.13.6"}}
	before := Snapshot{Kubernetes: "v1.35", NewestKubernetes: "v1.35"}
	require.Equal(t, "v1.35.4", nodes.Downgrade(before, "v1.35.4"))
	require.NoError(t, nodes.CheckDowngraded(before, "v1.35.4", false))
	require.Empty(t, nodes.Downgrade(before, "v1.36.1"), "only a minor version is undone")
	require.Equal(t, "the control planes will run Kubernetes v1.36.2, although the snapshot is from v1.35", nodes.DescribeKubernetes(before, ""))

	for name, s := range map[string]Snapshot{
		"after the upgrade":  {Kubernetes: "v1.36", NewestKubernetes: "v1.36"},
		"during the upgrade": {Kubernetes: "v1.35", NewestKubernetes: "v1.36"},
		"unknown":            {},
	} {
		require.Empty(t, nodes.Downgrade(s, "v1.35.4"), name)
		require.ErrorContains(t, nodes.CheckDowngraded(s, "v1.35.4", true), "not known to predate", name)
	}

	ancient := Snapshot{Kubernetes: "v1.28", NewestKubernetes: "v1.28"}
	require.ErrorContains(t, nodes.CheckDowngraded(ancient, "v1.28.4", false), "downgrade Talos first")
}
