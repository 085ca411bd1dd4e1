package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/render"
)

func TestRebootMode_OnlyUpgradesDefaultToTheFirmware(t *testing.T) {
	for mode, want := range map[string]struct{ upgrade, other talos.RebootMode }{
		"":           {talos.RebootPowercycle, talos.RebootDefault},
		"powercycle": {talos.RebootPowercycle, talos.RebootPowercycle},
		"kexec":      {talos.RebootDefault, talos.RebootDefault},
		"default":    {talos.RebootDefault, talos.RebootDefault},
	} {
		rollout := schema.RolloutSpec{RebootMode: mode}
		require.Equal(t, want.upgrade, RebootMode(rollout, true), mode)
		require.Equal(t, want.other, RebootMode(rollout, false), mode)
	}
}

func TestBootsNewImage(t *testing.T) {
	s := &clusterstate.State{Machines: map[string]*clusterstate.MachineState{"w-1": {InstalledOn: "boot-1"}}}
	require.True(t, BootsNewImage(nil, Action{Machine: "w-1", Boot: "boot-2", Component: render.Talos}))
	require.True(t, BootsNewImage(s, Action{Machine: "w-1", Boot: "boot-1"}), "a signed reboot starts the pending install")
	require.False(t, BootsNewImage(s, Action{Machine: "w-1", Boot: "boot-2"}))
}
