package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
)

func TestRebootMode_OnlyUpgradesDefaultToTheFirmware(t *testing.T) {
	for mode, want := range map[string]struct{ upgrade, other talos.RebootMode }{
		"":           {talos.RebootPowercycle, talos.RebootDefault},
		"powercycle": {talos.RebootPowercycle, talos.RebootPowercycle},
		"kexec":      {talos.RebootDefault, talos.RebootDefault},
		"default":    {talos.RebootDefault, talos.RebootDefault},
	} {
		rollout := schema.RolloutSpec{RebootMode: mode}
		require.Equal(t, want.upgrade, RebootMode(rollout, Action{Kind: ActReboot, Component: talos.Talos}), mode)
		require.Equal(t, want.other, RebootMode(rollout, Action{Kind: ActReboot}), mode)
	}
}
