package recovery

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/fact"
)

func TestAssess_RequestedTarget(t *testing.T) {
	a := Assessment{Seen: map[string]Seen{}, LastTarget: "cp-3"}
	for name, etcd := range map[string]string{"cp-1": "v3.6", "cp-2": "v3.6", "cp-3": "v3.6", "cp-4": "v3.7"} {
		seen := configured(fact.No)
		seen.UUID, seen.Releases.Etcd = name, etcd
		a.Machines, a.Seen[name] = append(a.Machines, Machine{Name: name}), seen
	}
	a.Target = "cp-2"
	require.Empty(t, Assess(a).Blockers)
	require.Equal(t, "cp-2", Assess(a).Target)
	for target, why := range map[string]string{"cp-3": "recovered the last restore", "cp-4": "newer etcd", "cp-5": "not one of"} {
		a.Target = target
		require.Len(t, Assess(a).Blockers, 1)
		require.Regexp(t, why+".*use --target cp-1", Assess(a).Blockers[0])
	}
}
