package noderestriction

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
)

func TestAllowsLabel(t *testing.T) {
	for key, want := range map[string]bool{
		"rack":                               true,
		"kubernetes.io":                      true,
		"example.com/rack":                   true,
		"notkubernetes.io/rack":              true,
		"topology.kubernetes.io/zone":        true,
		"feature.node.kubernetes.io/gpu":     true,
		"kubelet.kubernetes.io/pool":         true,
		"topology.kubernetes.io/rack":        false,
		"node-role.kubernetes.io/worker":     false,
		"node-restriction.kubernetes.io/pci": false,
		"k8s.io/pool":                        false,
	} {
		require.Equal(t, want, AllowsLabel(key), key)
	}
}

func TestForbidden(t *testing.T) {
	spec := &schema.MachineSpec{
		Role:   schema.RoleWorker,
		Labels: map[string]string{"rack": "7", "node-role.kubernetes.io/worker": ""},
		Taints: []string{"gpu=:NoSchedule", "dedicated=db:NoExecute"},
	}
	require.Equal(t, []string{"dedicated=db:NoExecute", "gpu:NoSchedule", "node-role.kubernetes.io/worker="}, Forbidden(spec))

	spec.Role = schema.RoleControlPlane
	require.Empty(t, Forbidden(spec))
}
