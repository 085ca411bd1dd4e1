//go:build !unit

package talos_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/talossim/world"
)

func TestPullImage_LongNameLeavesTheCauseWhole(t *testing.T) {
	r, n := runningRig(t, "127.0.40.185", "v1.14.1", "v1.14")
	r.farm.SetImage(":v1.14.6", world.Image{Fault: world.Missing})
	image := "factory.talos.dev/metal-installer/" + strings.Repeat("a", 64) + ":v1.14.6"
	_, err := r.session(n).PullImage(r.soon(), talos.SystemImages, image)
	requireImageNotFound(t, err)
	require.ErrorContains(t, err, image+": error pulling image: failed to pull image: failed to resolve reference: not found")
}
