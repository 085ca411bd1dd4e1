package keeper

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/statefile/clusterstate"
)

func TestLabels_DescribeEverySnapshot(t *testing.T) {
	snapshots := []backup.Snapshot{
		{Name: "7", TalosVersion: "v1.14.0", KubernetesVersion: "v1.37.0"}, {Name: "6", TalosVersion: "v1.14.0", KubernetesVersion: "v1.37.0"},
		{Name: "5"}, {Name: "4", TalosVersion: "v1.13.6"}, {Name: "3", TalosVersion: "v1.13.6", PreUpgrade: true},
		{Name: "2", TalosVersion: "v1.13.6"}, {Name: "1", TalosVersion: "v1.13.6"},
	}
	labels := labelsOf(snapshots)
	for _, s := range snapshots {
		got := clusterstate.LabelOf(labels, s.Name)
		require.Equal(t, s, backup.Snapshot{Name: s.Name, TalosVersion: got.TalosVersion, KubernetesVersion: got.KubernetesVersion, PreUpgrade: got.PreUpgrade})
	}
	require.Equal(t, labels, labelsOf(snapshots[1:6]), "a scheduled snapshot and its pruning change nothing")
}
