package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

// Each case leaves cp-1 on its old version, with a half-installed system as the default boot entry.
func TestUpgrade_LateFailureKeepsTheWayBack(t *testing.T) {
	t.Parallel()
	fail := func(s *scenario) {
		s.breakImage(":v1.13.7", model.ImageFailsLate)
		s.bump("v1.13.7", "v1.36.2")
		s.awaitCluster("^InstallFailed")
	}
	// The machine then runs the old version, from the boot menu or GRUB's fallback.
	powerCycle := func(s *scenario) {
		s.locked(func() { s.machine("cp-1").TouchedAt = time.Now(); s.machine("cp-1").PowerCycle() })
		time.Sleep(5 * time.Minute)
	}
	for name, prepare := range map[string]func(*scenario){
		"retry":            fail,
		"power cut":        func(s *scenario) { fail(s); powerCycle(s) },
		"corrected commit": func(s *scenario) { fail(s); s.bump("v1.13.8", "v1.36.2") },
		"revert":           func(s *scenario) { fail(s); s.bump("v1.13.6", "v1.36.2"); s.awaitReady() },
		"reinstall": func(s *scenario) {
			s.breakImage(":v1.13.6", model.ImageFailsLate)
			s.control(s.cluster, s.awaitOperation(s.signUpgrade(s.cluster, "cp-1", ""), clusterstate.OperationPaused), false, "")
		},
		"one-call upgrade": func(s *scenario) {
			s.commit(kernelArgsPatch)
			s.awaitReady()
			fail(s)
		},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 0, func(s *scenario) {
				prepare(s)
				time.Sleep(15 * time.Minute)
				require.Contains(s.t, s.conditions(), "BootEntryUnknown")
				refused := s.awaitOperation(s.signUpgrade(s.cluster, "cp-1", ""), clusterstate.OperationPaused)
				require.Regexp(s.t, "talosctl -n 10.0.1.11 rollback.*ichor node upgrade cp-1 --boot-entry-checked", display.Text(refused.Message))
				s.control(s.cluster, refused, false, "")
				require.Len(s.t, s.journal("install", "legacy-upgrade", "reboot"), 1)

				powerCycle(s)
				require.False(s.t, s.runsDefault("cp-1"))
				s.breakImage(":v1.13.6", 0)
				s.breakImage(":v1.13.7", 0)
				s.locked(func() { s.machine("cp-1").TouchedAt = time.Now(); s.machine("cp-1").Rollback() })
				time.Sleep(5 * time.Minute)
				s.awaitOperation(s.signUpgrade(s.cluster, "cp-1", bootEntryChecked), clusterstate.OperationCompleted)
				s.awaitUpgraded()
				require.Empty(s.t, s.conditions())
			})
		})
	}
}
