package upgrade

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/engine/core"
)

func TestEtcdOf_ReadsTagsWithAndWithoutV(t *testing.T) {
	for image, want := range map[string]string{"": "v3.6", "etcd:v3.7.1": "v3.7", "etcd:3.7.1": "v3.7", "etcd:3.5.21-0": "v3.5"} {
		var seen core.Seen
		seen.Config.Images.Etcd = image
		require.Equal(t, want, etcdOf(seen, "v1.13.6"), image)
	}
}
