package scaffold_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/cmd/ichor/internal/author/scaffold"
)

func TestSchemaComment(t *testing.T) {
	patch := []byte("apiVersion: v1alpha1\nkind: KubeletConfig\n")
	require.Equal(t, patch, scaffold.WithSchemaComment("clusters/prod/patch.yaml", patch))

	cluster := scaffold.WithSchemaComment("clusters/prod/cluster.yaml", []byte("kind: TalosCluster\n"))
	fleet, named := scaffold.FleetOf("talos/clusters/prod/cluster.yaml", cluster)
	require.True(t, named)
	require.Equal(t, "talos", fleet)

	_, named = scaffold.FleetOf("moved/cluster.yaml", cluster)
	require.False(t, named, "the schemas would be outside the repository")
}
