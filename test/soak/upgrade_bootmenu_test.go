package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

// failBootOf114 leaves cp-1 on Talos v1.14.1, with a broken v1.14.2 as its default entry.
func (s *scenario) failBootOf114(patch string) {
	s.breakImage(":v1.14.2", model.ImageUnbootable)
	s.commitVersion("v1.14.2", patch)
	s.bypassFailedBoot()
}

func on114(s *scenario) {
	startingAt("v1.14.1", "v1.36.2")(s)
	s.cluster.contract = "v1.13"
}

// Talos no longer reports systemd-boot once the menu has written the default entry.
func TestBootMenu_MachineStaysOnSystemdBoot(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.failBootWithConfig()
		s.commitVersion("v1.13.6", "")
		s.sleep(10 * time.Minute)
		s.atConsole("cp-1", (*model.Machine).SelectDefaultEntry)
		s.awaitReady()
		require.Empty(s.t, s.conditions())

		s.commit(fileWith("soak.later")) // This reboot is a kexec.
		s.awaitReady()
		require.Empty(s.t, s.conditions())
		require.Len(s.t, s.calls("reboot"), 2)
		require.Len(s.t, s.calls("install"), 1)
	}, withSDBoot)
}

func TestBootMenu_CorrectedVersionNeedsNoConsole(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		setUp      func(*scenario)
		bad, fixed string
	}{
		"from 1.13": {func(*scenario) {}, "v1.14.1", "v1.14.2"},
		"from 1.14": {on114, "v1.14.2", "v1.14.3"},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 1, func(s *scenario) {
				s.awaitFirstSnapshot()
				s.breakImage(":"+c.bad, model.ImageUnbootable)
				s.commitVersion(c.bad, fileWith("soak.new"))
				s.bypassFailedBoot()
				require.NotContains(s.t, statetest.Message(s.state().Ready), "console")
				s.commitVersion(c.fixed, fileWith("soak.newer"))
				s.awaitUpgraded()
				require.Equal(s.t, []string{"cp-1", "cp-1", "w-1"}, s.calls("reboot"))
				require.NotContains(s.t, s.conditions(), "BootEntryUnknown")
			}, withSDBoot, withBackups, c.setUp)
		})
	}
}

func TestBootMenu_RevertOffersAnInstallFirst(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.failBootOf114(fileWith("soak.new"))
		require.NotContains(s.t, s.conditions(), "ichor node upgrade", "that would install the broken system again")
		s.commitVersion("v1.14.1", "")
		s.sleep(time.Hour)
		require.Len(s.t, s.calls("reboot"), 1)
		require.Regexp(s.t, `broken system; replace that entry with Talos v1.14.1[^;]*'ichor node upgrade cp-1 --cluster prod'.*Shift\+D`, s.conditions())

		remedies, err := printedRemedies(s.state())
		require.NoError(s.t, err)
		s.awaitOperation(s.runRemedy(s.cluster, s.state(), remedies[0]), clusterstate.OperationCompleted)
		s.awaitReady()
		require.Len(s.t, s.calls("reboot"), 2)
		require.Empty(s.t, s.conditions())
		require.False(s.t, s.machine("cp-1").Active.Has("soak.new"))
	}, withSDBoot, on114)
}

// The broken system is still the default entry, and a second install needs a reboot first.
func TestBootMenu_FailedRepairStartsNoBrokenSystem(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]model.ImageFault{"early": model.ImageFailsInstall, "late": model.ImageFailsLate} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 0, func(s *scenario) {
				s.failBootOf114("")
				s.breakImage(":v1.14.3", fault)
				s.commitVersion("v1.14.3", "")
				s.awaitCluster("^InstallFailed")
				s.commitVersion("v1.14.4", "")
				s.sleep(time.Hour)
				require.Len(s.t, s.calls("reboot"), 1)
				require.Contains(s.t, statetest.Message(s.state().Ready), "Shift+D")

				s.atConsole("cp-1", (*model.Machine).SelectDefaultEntry)
				s.awaitUpgraded()
			}, withSDBoot, on114)
		})
	}
}

func TestBootMenu_RepairSurvivesACrash(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.failBootOf114("")
		s.commitVersion("v1.14.3", "")
		s.awaitCluster("installing")
		s.hosts[0].process.kill("during the install")
		s.awaitUpgraded()
		require.Len(s.t, s.calls("install"), 2)
		require.Len(s.t, s.calls("reboot"), 2)
	}, withSDBoot, on114)
}

func TestBootMenu_DefaultWithoutAFileHoldsNothing(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.atConsole("cp-1", func(m *model.Machine) {
			m.KeepForeignDefault("talos-v1.12.0.efi")
			m.PowerCycle()
		})
		require.Empty(s.t, s.conditions())
		for _, key := range []string{"soak.first", "soak.second"} { // The second reboot follows a kexec.
			s.commit(fileWith(key))
			s.awaitReady()
		}
		require.Len(s.t, s.calls("reboot"), 2)

		s.breakImage(":v1.13.7", model.ImageFailsLate)
		s.bump("v1.13.7", "v1.36.2")
		s.awaitCluster("^InstallFailed")
		require.Contains(s.t, s.conditions(), "BootEntryUnknown", "the menu does not list this default either, but its file exists")
	}, withSDBoot)
}

// Since systemd-boot 260, d without Shift makes the firmware start that entry even after an upgrade.
func TestBootMenu_PreferredEntryStopsAnUpgradeEarly(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.atConsole("cp-1", (*model.Machine).PreferRunningEntry)
		s.commitVersion("v1.14.2", "")
		s.awaitCluster("^UpgradeRefused.*prefers the running.*Shift")
		require.Empty(s.t, s.calls("install"))

		s.atConsole("cp-1", (*model.Machine).SelectDefaultEntry)
		s.awaitUpgraded()
	}, withSDBoot, on114)
}

func TestBootMenu_MediumIsDetachedFirst(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.bump("v1.13.7", "v1.36.2")
		require.True(s.t, s.until(time.Hour, func() bool { return len(s.calls("install")) == 2 }))
		s.atConsole("w-1", func(m *model.Machine) { m.MediumFirst = true })
		s.awaitCluster("^UpgradeStopped")
		require.Regexp(s.t, `^detach any boot media from w-1.*restart it.*"Talos \(v1.13.6\)".*not a "Reset" entry`, s.read().Problems[0].Remedy)

		s.atConsole("w-1", func(m *model.Machine) {
			m.MediumDetached = true
			m.PowerCycle()
		})
		s.awaitUpgraded()
	}, withSDBoot)
}

func TestBootMenu_PlanAnnouncesNoRebootThatIsRefused(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.breakImage(":v1.13.7", model.ImageUnbootable)
		s.commitVersion("v1.13.7", fileWith("soak.new: 1, "+model.SettingStopsBoot))
		s.sleep(10 * time.Minute)
		s.atConsole("cp-1", (*model.Machine).SelectWorkingEntry)
		s.commitVersion("v1.13.6", "")
		plan := s.applyPlanText()
		require.Regexp(s.t, `does\s+not\s+reboot`, plan)
		require.NotRegexp(s.t, `which\s+may\s+reboot`, plan)
	}, withSDBoot)
}
