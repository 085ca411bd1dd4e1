package keyspace

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCounts_APIServersDuringAnUpgrade(t *testing.T) {
	var c Counts
	for _, version := range []string{"v1.35.4", "v1.36.2", "v1.35.4"} {
		c.addAPIServer([]byte("registry.k8s.io/kube-apiserver:" + version))
	}
	require.Equal(t, "v1.35", c.Kubernetes)
	require.Equal(t, "v1.36", c.NewestKubernetes)
}
