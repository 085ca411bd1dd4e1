//go:build !unit

package talos_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/talos"
)

func TestSandboxImage_IsTheNewestPauseImage(t *testing.T) {
	for _, c := range []struct{ address, version, contract string }{{"127.0.205.243", "v1.12.6", "v1.12"}, {"127.0.205.244", "v1.13.6", "v1.13"}} {
		t.Run(c.version, func(t *testing.T) {
			r, n := newMachine(t, c.address, c.version, c.contract)
			r.configure(n, r.render(n))
			r.awaitEmptyEtcd(n, "")
			image, err := r.session(n).SandboxImage(r.soon())
			require.NoError(t, err)
			require.Empty(t, image)

			for _, image := range []string{"registry.k8s.io/pause:3.9", "mirror.example.com/k8s/pause:3.10", "registry.k8s.io/unpause:v1.2.3"} {
				_, err := r.session(n).PullImage(r.soon(), talos.CRIImages, image)
				require.NoError(t, err)
			}
			image, err = r.session(n).SandboxImage(r.soon())
			require.NoError(t, err)
			require.Equal(t, "mirror.example.com/k8s/pause:3.10", image)
		})
	}
}
