package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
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
				s.requireVerdict(clusterstate.ResultSuccess, "")
			})
		})
	}
}

func swappinessOf(value string) string { return "machine: {sysctls: {vm.swappiness: '" + value + "'}}" }

// Both workers have the harmful value, so a return to the earlier one spreads nothing.
func TestHold_AnotherValueOfTheSettingPasses(t *testing.T) {
	t.Parallel()
	t.Run("the earlier value", func(t *testing.T) { repairHeldValue(t, "10") })
	t.Run("a new value", func(t *testing.T) { repairHeldValue(t, "11") })
}

func repairHeldValue(t *testing.T, repair string) {
	tryChange(t, 2, func(s *scenario) {
		web := s.startWeb(4)
		has := func(m *model.Machine, value string) bool {
			return m.Active.Provider.SysctlConfig()["vm.swappiness"] == value
		}
		for _, value := range []string{"10", "77"} {
			s.commitToWorkers(swappinessOf(value))
			s.await("both workers", func(state *clusterstate.State) bool {
				return statetest.Alone(state).Rollout == nil && has(s.machine("w-1"), value) && has(s.machine("w-2"), value)
			})
			s.awaitPassed("w-1", "w-2")
		}
		s.locked(func() {
			web.FailWhere(func(_ int, on *model.Machine, _ time.Duration) bool { return has(on, "77") })
		})
		s.requireRegressed()
		s.commitToWorkers(swappinessOf(repair))
		s.sleep(30 * time.Minute)
		status := s.describeMachines()
		s.locked(func() { require.True(t, has(s.machine("w-1"), repair) && has(s.machine("w-2"), repair), status) })
	}, unreported)
}
