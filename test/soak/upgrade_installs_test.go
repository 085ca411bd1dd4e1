package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

func (s *scenario) runsDefault(name string) (is bool) {
	s.locked(func() { is = s.machine(name).RunsDefault() })
	return is
}

// Each case leaves cp-1 running its old version, while the new one is still the default boot entry.
func TestUpgrade_KeepsTheWayBack(t *testing.T) {
	t.Parallel()
	failedUpgrade := func(s *scenario) {
		s.breakImage(":v1.13.7", model.ImageUnbootable)
		s.bump("v1.13.7", "v1.36.2")
		s.awaitCluster("^RolledBack")
	}
	for name, prepare := range map[string]func(*scenario){
		"retry": failedUpgrade,
		"corrected commit": func(s *scenario) {
			failedUpgrade(s)
			s.bump("v1.13.8", "v1.36.2")
		},
		"revert": func(s *scenario) {
			failedUpgrade(s)
			s.bump("v1.13.6", "v1.36.2")
			s.awaitReady()
			require.Contains(s.t, s.conditions(), "talosctl -n 10.0.1.11 rollback")
			s.bump("v1.13.8", "v1.36.2")
		},
		"lost result": func(s *scenario) {
			s.breakImage(":v1.13.7", model.ImageUnbootable)
			s.bump("v1.13.7", "v1.36.2")
			s.awaitCluster("installing")
			s.hosts[0].process.kill("during the install")
			s.awaitCluster("^RolledBack")
		},
		"boot menu after a finished upgrade": func(s *scenario) {
			s.bump("v1.13.7", "v1.36.2")
			s.awaitUpgraded()
			s.locked(func() { s.machine("cp-1").TouchedAt = time.Now(); s.machine("cp-1").BootOtherEntry() })
			time.Sleep(5 * time.Minute)
			s.bump("v1.13.8", "v1.36.2")
		},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 0, func(s *scenario) {
				prepare(s)
				time.Sleep(15 * time.Minute)
				require.Len(s.t, s.calls("install"), 1)
				require.False(s.t, s.runsDefault("cp-1"))
				const remedy = "talosctl -n 10.0.1.11 rollback.*ichor node upgrade cp-1 --boot-entry-checked"
				require.Regexp(s.t, remedy, statetest.Message(s.state().Ready))
				refused := s.awaitOperation(s.signUpgrade(s.cluster, "cp-1", ""), clusterstate.OperationPaused)
				require.Regexp(s.t, remedy, display.Text(refused.Message))
				s.control(s.cluster, refused, false, "")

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

func TestUpgrade_BootEntryCheckCoversOneInstall(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.breakImage(":v1.13.7", model.ImageUnbootable)
		s.bump("v1.13.7", "v1.36.2")
		op := s.awaitOperation(s.signUpgrade(s.cluster, "cp-1", bootEntryChecked), clusterstate.OperationPaused)
		s.control(s.cluster, op, true, "")
		time.Sleep(15 * time.Minute)
		require.Equal(s.t, 2, s.awaitOperation(op.Name, clusterstate.OperationPaused).Pause)
		require.Len(s.t, s.calls("install"), 1)
	}, manualReboots)
}

func TestUpgrade_InstallsWhatTheRegistryHasNow(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.breakImage(":v1.13.7", model.ImageFailsInstall)
		s.bump("v1.13.7", "v1.36.2")
		s.awaitCluster("^InstallFailed")
		s.breakImage(":v1.13.7", 0) // The workers have pulled the broken image ahead.
		op := s.awaitOperation(s.signUpgrade(s.cluster, "cp-1", ""), clusterstate.OperationCompleted)
		require.Regexp(s.t, "sha256:[0-9a-f]{64}", display.Text(op.Message))
		s.awaitUpgraded()
		require.Equal(s.t, []string{"cp-1", "cp-1", "w-1", "w-2"}, s.calls("install"))
	})
}

func TestUpgrade_PullsBootImagesBeforeTheDrain(t *testing.T) {
	t.Parallel()
	for _, image := range []string{"etcd:3.7.1", "pause:3.10.2"} {
		t.Run(image, func(t *testing.T) {
			play(t, 1, 0, func(s *scenario) {
				s.breakImage(image, model.ImageMissing)
				s.bump("v1.14.1", "v1.36.2")
				s.awaitCluster("^ImagePullFailed: .*" + image)
				require.Empty(s.t, s.journal("cordon", "install"))
				s.breakImage(image, 0)
				s.awaitUpgraded()
			})
		})
	}
	t.Run("a guess does not block", func(t *testing.T) {
		play(t, 1, 0, func(s *scenario) {
			s.breakImage("pause:3.10.2", model.ImageMissing)
			s.bump("v1.14.99", "v1.36.2")
			s.awaitUpgraded()
		})
	})
}

const kernelArgsPatch = "machine: {install: {extraKernelArgs: [quiet], grubUseUKICmdline: false}}"

func TestUpgrade_OneCallNeedsTheInstallersResult(t *testing.T) {
	t.Parallel()
	for want, fault := range map[string]model.ImageFault{"exit code 1": model.ImageFailsInstall, "previous installation": model.ImageFallsBack} {
		t.Run(want, func(t *testing.T) {
			play(t, 1, 0, func(s *scenario) {
				s.commit(kernelArgsPatch)
				s.awaitReady()
				s.breakImage(":v1.13.6", fault)
				name := s.signUpgrade(s.cluster, "cp-1", "")
				time.Sleep(15 * time.Minute)
				op := s.state().Operations[0]
				require.Equal(s.t, clusterstate.OperationPaused, op.Phase, name)
				require.Contains(s.t, display.Text(op.Message), want)
				require.Contains(s.t, s.conditions(), "UpgradePending")

				s.control(s.cluster, op, false, "")
				s.breakImage(":v1.13.6", 0)
				s.awaitOperation(s.signUpgrade(s.cluster, "cp-1", bootEntryChecked), clusterstate.OperationCompleted)
				s.awaitUpgraded()
				require.Equal(s.t, "quiet", s.each(func(m *model.Machine) string { return m.KernelArgs }))
				require.Empty(s.t, s.conditions())
			})
		})
	}
}

func TestUpgrade_KernelArgsOnSystemdBoot(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.commit(kernelArgsPatch)
		s.awaitReady()
		require.NotContains(s.t, s.conditions(), "UpgradePending")
		s.awaitOperation(s.signUpgrade(s.cluster, "cp-1", ""), clusterstate.OperationCompleted)
		require.Regexp(s.t, "NotInEffect: .*extraKernelArgs", s.conditions())
		s.commit("")
		s.awaitReady()
		require.Empty(s.t, s.conditions())
	}, func(s *scenario) { s.machine("cp-1").SDBoot = true })
}

func TestFirstInstall_ShowsItsError(t *testing.T) {
	t.Parallel()
	for version, status := range map[string]string{"v1.13.6": "NeedsApproval", "v1.14.1": "InstallFailed"} {
		t.Run(version, func(t *testing.T) {
			play(t, 1, 0, func(s *scenario) {
				s.breakImage(":"+version, model.ImageFailsInstall)
				s.locked(func() {
					s.want(s.cluster, "w-1", schema.RoleWorker, true)
					s.machine("w-1").Version = version
				})
				s.push("a worker")
				time.Sleep(5 * time.Minute)
				for range 10 { // Talos 1.14 clears the error at each retry.
					ready := readout.Of(s.state().Machines["w-1"].Ready)
					require.Regexp(s.t, "^"+status+": .*exit code 1", ready.Reason+": "+statetest.Text(ready.Message))
					time.Sleep(11 * time.Second)
				}
				s.breakImage(":"+version, 0)
				s.seeToMachines(s.cluster, s.state())
				s.awaitReady()
				require.Empty(s.t, readout.All(s.state().Machines["w-1"].Conditions))
			}, startingAt(version, "v1.36.2"), func(s *scenario) {
				s.fleet.bad["clusters/prod/controlplane.yaml"], s.machine("cp-1").Version = "machine: {}", version
			})
		})
	}
}
