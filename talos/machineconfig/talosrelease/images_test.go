package talosrelease

import (
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/gendata"
	"github.com/stretchr/testify/require"
)

// An update of the machinery fails this test until the table covers its version.
func TestDefaultImages_CoverTheMachinery(t *testing.T) {
	images, exact := DefaultImages(gendata.VersionTag)
	require.True(t, exact, gendata.VersionTag)
	require.Equal(t, constants.EtcdImage+":"+constants.DefaultEtcdVersion, images.Etcd)
}

func TestDefaultImages(t *testing.T) {
	for version, want := range map[string]struct {
		etcd  string
		exact bool
	}{
		"v1.12.10":     {"registry.k8s.io/etcd:v3.6.11", true},
		"v1.13.0":      {"registry.k8s.io/etcd:v3.6.9", true},
		"v1.13.99":     {"registry.k8s.io/etcd:v3.6.14", false},
		"v1.14.0-rc.1": {"registry.k8s.io/etcd:3.7.1", false},
		"v1.14.2":      {"registry.k8s.io/etcd:3.7.1", true},
		"v1.14.4":      {"registry.k8s.io/etcd:v3.7.2", true},
		"v1.14.5":      {"registry.k8s.io/etcd:v3.7.3", true},
		"v1.10.7":      {},
		"":             {},
	} {
		images, exact := DefaultImages(version)
		require.Equal(t, want.etcd, images.Etcd, version)
		require.Equal(t, want.exact, exact, version)
	}
}
