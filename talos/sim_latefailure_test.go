//go:build !unit

package talos_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/talossim/world"
)

func TestInstall_LateFailureChangesTheDefaultEntry(t *testing.T) {
	r, n := runningRig(t, "127.0.40.181", "v1.13.6", "v1.13")
	r.farm.SetImage(":v1.13.7", world.Image{Fault: world.FailsLate})
	require.Equal(t, talos.InstallResult{ExitCode: 1, Output: "Error: failed to install bootloader: no space left on device"}, r.install(n, "v1.13.7"))
	before := r.seen(n, "shows the new default", func(o talos.Observation) bool { return o.NextEntry() == "talos-v1.13.7.efi" })
	require.NoError(t, n.BootOtherEntry(false))
	after := r.readyAfter(n, before.BootID)
	require.Equal(t, "v1.13.6", after.TalosVersion)
	require.Equal(t, fact.No, after.RunsDefaultEntry())

	// The next install keeps the broken default entry, so nothing that boots is left.
	r.farm.SetImage(":v1.13.8", world.Image{Fault: world.Unbootable})
	r.install(n, "v1.13.8")
	require.NoError(t, n.BootOtherEntry(false))
	r.seen(n, "has lost v1.13.6", func(talos.Observation) bool { return n.TalosVersion() == "v1.13.7" })
}

func TestInstall_Of114KeepsTheRunningEntry(t *testing.T) {
	r, n := runningRig(t, "127.0.40.182", "v1.14.1", "v1.14")
	r.farm.SetImage(":v1.14.2", world.Image{Fault: world.Unbootable})
	r.farm.SetImage(":v1.14.3", world.Image{Fault: world.Unbootable})
	for _, version := range []string{"v1.14.2", "v1.14.3"} {
		r.install(n, version)
		boot := n.BootID()
		require.NoError(t, n.BootOtherEntry(false))
		o := r.readyAfter(n, boot)
		require.Equal(t, []string{"talos-v1.14.1.efi", "talos-" + version + ".efi"}, []string{o.RunningEntry(), o.NextEntry()})
	}
}

func TestObserve_DefaultEntrySetInTheMenu(t *testing.T) {
	r, n := runningRig(t, "127.0.40.183", "v1.14.1", "v1.14")
	r.install(n, "v1.14.2")
	boot := n.BootID()
	require.NoError(t, n.BootOtherEntry(true))
	for _, after := range []string{"the firmware", "a kexec"} {
		o := r.readyAfter(n, boot)
		require.Empty(t, o.BootEntries.Booted, after)
		require.Equal(t, fact.Yes, o.Installation.SDBoot, after)
		require.Equal(t, fact.Yes, o.RunsDefaultEntry(), after)
		boot = o.BootID
		require.NoError(t, r.session(n).Reboot(r.soon(), talos.RebootDefault))
	}
}

func TestObserve_DefaultEntryWithoutAFile(t *testing.T) {
	r, n := runningRig(t, "127.0.40.184", "v1.14.1", "v1.14")
	boot := n.BootID()
	require.NoError(t, n.KeepForeignDefault("Talos-v1.12.0.efi"))
	require.Equal(t, fact.Yes, r.readyAfter(n, boot).RunsDefaultEntry())

	r.install(n, "v1.14.2")
	o := r.readyAfter(n, boot)
	require.Equal(t, "talos-v1.14.2.efi", o.NextEntry(), "the menu does not list it either, but it was written during this boot")
}
