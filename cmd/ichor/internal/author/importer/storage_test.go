package importer

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/rule/storage/live"
	"ichor.maesh.dev/schema"
)

func TestStorage_DeclaresTheGatesThatWereFound(t *testing.T) {
	encode := func(source Source) string {
		text, err := encodeObject(schema.TalosCluster{Spec: schema.ClusterSpec{Rollout: schema.RolloutSpec{Storage: source.Storage}}}, nil)
		require.NoError(t, err)
		return string(text)
	}
	var found, absent, unread Source
	found.useSystems(&live.Systems{Longhorn: "longhorn-system", Ceph: "storage"}, nil)
	require.Contains(t, encode(found), "  rollout:\n    storage:\n      longhorn: {}\n      rookCeph:\n        namespace: storage\n")
	absent.useSystems(&live.Systems{}, nil)
	require.NotContains(t, encode(absent), "rollout")
	require.Empty(t, absent.Notes)
	unread.useSystems(nil, errors.New("timeout"))
	require.Nil(t, unread.Storage)
	require.Len(t, unread.Notes, 1)
}
