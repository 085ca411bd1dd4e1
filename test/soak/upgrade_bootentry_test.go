package soak

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

func withSDBoot(s *scenario) {
	for _, m := range s.cluster.c.Machines {
		m.SDBoot = true
	}
}

// atConsole does something to a machine by hand, and waits for its boot.
func (s *scenario) atConsole(name string, act func(*model.Machine)) {
	s.locked(func() {
		s.machine(name).TouchedAt = time.Now()
		act(s.machine(name))
	})
	s.sleep(5 * time.Minute)
}

// commitVersion commits a Talos version together with a patch for all machines.
func (s *scenario) commitVersion(version, patch string) {
	s.cluster.versions = versions{version, "v1.36.2"}
	s.commit(patch)
}

// failBootWithConfig leaves cp-1 on its old image with the new config, and the broken image as its default entry.
func (s *scenario) failBootWithConfig() {
	s.breakImage(":v1.13.7", model.ImageUnbootable)
	s.commitVersion("v1.13.7", fileWith("soak.new"))
	s.bypassFailedBoot()
}

// bypassFailedBoot waits until the new system of cp-1 has failed to boot, and starts the previous one.
func (s *scenario) bypassFailedBoot() {
	require.True(s.t, s.until(time.Hour, func() (failed bool) {
		s.locked(func() { failed = s.machine("cp-1").FailedBoots > 0 })
		return failed
	}))
	s.atConsole("cp-1", (*model.Machine).SelectWorkingEntry)
	s.awaitCluster("^RolledBack")
}

func TestBootEntry_RevertStartsNoBrokenSystem(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		setUp  func(*scenario)
		remedy string
		follow func(*scenario)
	}{
		"systemd-boot": {withSDBoot, `select "Talos \(v1.13.6\)" \(not a "Reset" entry, which wipes the machine\), press Shift\+D`, func(s *scenario) {
			s.atConsole("cp-1", (*model.Machine).SelectDefaultEntry)
		}},
		"a failed read": {func(s *scenario) {
			withSDBoot(s)
			s.machine("cp-1").EntriesUnreadable = true
		}, `start "Talos \(v1.13.6\)" \(not a "Reset".*press Shift\+D`, func(s *scenario) {
			s.atConsole("cp-1", (*model.Machine).SelectDefaultEntry)
			s.awaitOperation(s.signUpgrade(s.cluster, "cp-1", bootEntryChecked), clusterstate.OperationCompleted)
		}},
		"GRUB": {func(*scenario) {}, `start "Talos v1.13.6" \(not a "Reset".*talosctl -n 10.0.1.11 rollback`, func(s *scenario) {
			s.atConsole("cp-1", (*model.Machine).Rollback)
			s.awaitOperation(s.signUpgrade(s.cluster, "cp-1", bootEntryChecked), clusterstate.OperationCompleted)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 0, func(s *scenario) {
				s.failBootWithConfig()
				require.Regexp(s.t, `it now runs the previous image \(Talos v1.13.6\) with the new config; (to|revert)`, statetest.Message(s.state().Ready))

				s.commitVersion("v1.13.6", "")
				s.sleep(time.Hour)
				require.Len(s.t, s.calls("reboot"), 1)
				waits := statetest.Message(s.state().Machines["cp-1"].Ready)
				require.Regexp(s.t, "Ichor does not reboot cp-1.*"+c.remedy, waits)
				require.Equal(s.t, name == "GRUB", strings.Contains(waits, "rollback"))

				c.follow(s)
				s.awaitReady()
				require.Empty(s.t, s.conditions())
				require.True(s.t, s.runsDefault("cp-1"))
				require.False(s.t, s.machine("cp-1").Active.Has("soak.new"))
			}, c.setUp)
		})
	}
}

func TestBootEntry_RollbackStartsNoBrokenSystem(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.breakImage(":v1.13.7", model.ImageUnbootable)
		s.commitVersion("v1.13.7", fileWith("soak.new: 1, "+model.SettingStopsBoot))
		s.sleep(10 * time.Minute)
		s.atConsole("cp-1", (*model.Machine).SelectWorkingEntry)
		s.sleep(time.Hour)
		require.Len(s.t, s.calls("reboot"), 1)
		require.Regexp(s.t, "Ichor does not reboot it for the rollback.*press Shift", statetest.Message(s.state().Machines["cp-1"].Ready))

		s.atConsole("cp-1", (*model.Machine).SelectDefaultEntry)
		s.commitVersion("v1.13.6", "")
		s.awaitReady()
		require.Len(s.t, s.calls("reboot"), 1)
	}, withSDBoot)
}

func TestBootEntry_RunningDefaultNeedsNoConsole(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.breakImage(":v1.13.7", model.ImageFallsBack)
		s.bump("v1.13.7", "v1.36.2")
		s.awaitCluster("^RolledBack")
		require.NotRegexp(s.t, "console|boot-entry-checked", statetest.Message(s.state().Ready))
		require.NotContains(s.t, s.conditions(), "BootEntryUnknown")

		s.bump("v1.13.8", "v1.36.2")
		s.awaitUpgraded()
		require.Equal(s.t, []string{"cp-1", "cp-1", "w-1"}, s.calls("install"))
	}, withSDBoot)
}

func TestBootEntry_ReadOutranksTheOperator(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.breakImage(":v1.13.7", model.ImageFailsLate)
		s.bump("v1.13.7", "v1.36.2")
		s.awaitCluster("^InstallFailed")
		s.breakImage(":v1.13.7", 0)
		refused := s.awaitOperation(s.signUpgrade(s.cluster, "cp-1", bootEntryChecked), clusterstate.OperationPaused)
		require.Contains(s.t, display.Text(refused.Message), "press Shift+D")
		s.control(s.cluster, refused, false, "")

		s.atConsole("cp-1", (*model.Machine).SelectDefaultEntry)
		s.awaitOperation(s.signUpgrade(s.cluster, "cp-1", ""), clusterstate.OperationCompleted)
		s.awaitUpgraded()
	}, withSDBoot)
}

func TestBootEntry_MismatchOutlastsAFailedRead(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.signUpgrade(s.cluster, "cp-1", "")
		s.sleep(30 * time.Minute)
		s.atConsole("cp-1", (*model.Machine).BootOtherEntry) // Both entries have one version.
		s.locked(func() { s.machine("cp-1").EntriesUnreadable = true })
		s.commit(fileWith("soak.new"))
		s.sleep(time.Hour)
		require.Len(s.t, s.calls("reboot"), 1)
		require.Contains(s.t, s.conditions(), "BootEntryUnknown")
	}, withSDBoot)
}

// A power cut has lost the file that the default names, so systemd-boot starts its first entry.
func TestBootEntry_LostDefault(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.breakImage(":v1.13.8", model.ImageUnbootable)
		s.bump("v1.13.8", "v1.36.2")
		s.bypassFailedBoot()
		s.atConsole("cp-1", (*model.Machine).SelectDefaultEntry)
		s.bump("v1.13.7", "v1.36.2")
		require.True(s.t, s.until(time.Hour, func() bool { return len(s.calls("install")) == 2 }))
		s.atConsole("cp-1", (*model.Machine).LoseInstall)
		s.atConsole("cp-1", (*model.Machine).SelectWorkingEntry)
		s.sleep(time.Hour)
		require.Regexp(s.t, `BootEntryUnknown: .*talos-v1.13.8.*select "Talos \(v1.13.6\)" .* press Shift`, s.conditions())
		require.NotContains(s.t, s.conditions()+statetest.Message(s.state().Ready), "rollback")

		s.atConsole("cp-1", (*model.Machine).SelectDefaultEntry)
		s.awaitOperation(s.signUpgrade(s.cluster, "cp-1", ""), clusterstate.OperationCompleted)
		s.awaitUpgraded()
	}, withSDBoot)
}

// A machine does not show which custom image it runs, but its boot entries show that it has bypassed the new one.
func TestBootEntry_CustomImageThatDoesNotBootIsNoSuccess(t *testing.T) {
	t.Parallel()
	const file = "clusters/prod/cluster.yaml"
	play(t, 1, 1, func(s *scenario) {
		s.breakImage("/bad:v1.13.6", model.ImageUnbootable)
		s.fleet.bad[file] = strings.Replace(s.fleet.bad[file], "/good", "/bad", 1)
		s.push("a bad image")
		s.bypassFailedBoot()
		s.sleep(time.Hour)
		require.Equal(s.t, []string{"cp-1"}, s.calls("install"))
	}, withSDBoot, func(s *scenario) {
		s.fleet.bad[file] = strings.Replace(s.fleet.files()[file], "install: {", "install: {image: registry.example.com/good, ", 1)
	})
}

func TestBootEntry_OperationsWarn(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.awaitFirstSnapshot()
		s.failBootWithConfig()
		s.locked(func() { s.hosts[0].away = "503" }) // The agent must not start the operations.
		require.True(s.t, s.restore(s.cluster, 0, ""))
		for _, operation := range []string{"op-1", s.signAction("reboot", "cp-1", "    skipGates: true\n"), s.signAction("shutdown", "cp-1", ""), s.signClusterShutdown(s.cluster)} {
			require.Regexp(s.t, "cp-1: the default boot entry .* press Shift", fmt.Sprint(s.planOfOperation(operation).Warnings), operation)
		}
	}, withSDBoot, withBackups, unreported)
}

func TestBootEntry_SignedRebootNeedsSkipGates(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.failBootWithConfig()
		boot := s.machine("cp-1").BootID()
		for action, more := range map[string]string{"reboot": "", "etcd-rejoin": "    confirm: cp-1\n"} {
			name := s.signAction(action, "cp-1", more)
			s.awaitOperation(name, clusterstate.OperationPaused)
			require.Regexp(t, "the default boot entry .* press Shift", display.Text(s.operationNamed(name).Message))
			s.typed("ichor operation cancel " + name)
			s.awaitOperation(name, clusterstate.OperationCancelled)
		}
		blockers := s.blockers("ichor node reboot cp-1")
		require.Contains(t, blockers, "the default boot entry")
		require.NotContains(t, blockers, "--boot-entry-checked")
		require.Equal(t, boot, s.machine("cp-1").BootID())

		reboots := len(s.calls("reboot"))
		s.typed("ichor node reboot cp-1 --skip-gates")
		s.sleep(10 * time.Minute)
		require.Len(t, s.calls("reboot"), reboots+1)
	}, withSDBoot, unreported)
}

func TestBootEntry_RollbackOnGRUBWaitsForTheConsole(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.breakImage(":v1.13.7", model.ImageFallsBack)
		s.commitVersion("v1.13.7", fileWith(model.SettingStopsBoot))
		s.sleep(time.Hour)
		require.Len(s.t, s.calls("reboot"), 1)
		s.commitVersion("v1.13.6", "")
		s.atConsole("cp-1", (*model.Machine).SelectWorkingEntry)
		s.awaitOperation(s.signUpgrade(s.cluster, "cp-1", bootEntryChecked), clusterstate.OperationCompleted)
		s.awaitUpgraded()
	})
}

func TestBootEntry_PowerCutAdvisesTheConsole(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.failBootWithConfig()
		s.commitVersion("v1.13.6", "")
		s.sleep(10 * time.Minute)
		s.atConsole("cp-1", (*model.Machine).PowerCycle)
		s.sleep(10 * time.Minute)
		require.Regexp(s.t, "^detach any boot media from cp-1.*check the console of cp-1", s.read().Problems[0].Remedy)
	}, withSDBoot)
}
