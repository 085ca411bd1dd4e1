package soak

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/testing/model"
	"ichor.maesh.dev/statefile"
)

func TestTrial_HeldSettingReachesNoFurtherMachine(t *testing.T) {
	t.Parallel()
	for name, patch := range map[string]string{"live": sysctl(model.SettingLosesDevice), "reboot": fileWith(model.SettingLosesDevice)} {
		t.Run(name, func(t *testing.T) {
			tryChange(t, 2, func(s *scenario) {
				s.patchOnly(patch, "w-1")
				s.push("a patch for w-1")
				s.requireRegressed()

				clear(s.fleet.bad)
				s.patchOnly(patch, "w-1", "w-2", "cp-1")
				s.push("the same patch for the others")
				s.sleep(2 * trialRest)
				require.Equal(t, []string{"w-1"}, s.hurtMachines())

				s.commit("")
				s.requireVerdict(statefile.ResultSuccess, "")
			})
		})
	}
}
