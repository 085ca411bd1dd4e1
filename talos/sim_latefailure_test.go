//go:build !unit

package talos_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/testing/talossim/world"
	"ichor.maesh.dev/talos"
)

func TestInstall_LateFailureChangesTheDefaultEntry(t *testing.T) {
	r, n := runningRig(t, "127.0.40.181", "v1.13.6", "v1.13")
	r.farm.SetImage(":v1.13.7", world.Image{Fault: world.FailsLate})
	require.Equal(t, talos.InstallResult{ExitCode: 1, Output: "Error: failed to install bootloader: no space left on device"}, r.install(n, "v1.13.7"))
	broken := talos.BootEntries{Booted: "talos-v1.13.6.efi", Default: "talos-v1.13.7.efi"}
	before := r.seen(n, "shows the new default", func(o talos.Observation) bool { return o.BootEntries == broken })
	require.NoError(t, n.BootOtherEntry(false))
	after := r.readyAfter(n, before.BootID)
	require.Equal(t, "v1.13.6", after.TalosVersion)
	require.Equal(t, broken, after.BootEntries)

	// The next install keeps the broken default entry, so nothing that boots is left.
	r.farm.SetImage(":v1.13.8", world.Image{Fault: world.Unbootable})
	r.install(n, "v1.13.8")
	require.NoError(t, n.BootOtherEntry(false))
	r.seen(n, "has lost v1.13.6", func(talos.Observation) bool { return n.TalosVersion() == "v1.13.7" })
}
