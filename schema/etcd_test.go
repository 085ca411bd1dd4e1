package schema

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDefragment_MinUnused(t *testing.T) {
	load := func(field string) (*Fleet, string) {
		fleet, problems := loadAll(map[string]string{"cluster.yaml": clusterYAML + "  etcd:\n    defragment: {schedule: '@weekly'" + field + "}\n"})
		return fleet, fmt.Sprint(problems)
	}
	for field, want := range map[string]int64{"": 100 << 20, ", minUnused: 0KiB": 0, ", minUnused: 512KiB": 512 << 10, ", minUnused: 999999999GiB": 999999999 << 30} {
		fleet, problems := load(field)
		require.Equal(t, "[]", problems)
		require.Equal(t, want, fleet.Clusters[0].Spec.Defragment().MinUnusedBytes())
	}
	for _, bad := range []string{"100MB", "-1MiB", "1.5GiB", "9999999999GiB"} {
		_, problems := load(", minUnused: " + bad)
		require.Contains(t, problems, "a size in KiB, MiB or GiB", bad)
	}
}
