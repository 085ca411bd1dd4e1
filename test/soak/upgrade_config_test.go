package soak

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

var (
	firstImageSetting = model.SettingFor(model.DemandingSchematic(1))
	changingCalls     = []string{"config-try", "config-stage", "install", "legacy-upgrade", "reboot"}
)

// pushImage commits a schematic together with the setting that it needs.
func (s *scenario) pushImage() {
	s.cluster.schematics++
	s.push("an image and its config")
}

func schematicOf(m *model.Machine) string {
	return "s" + strings.TrimPrefix(model.SettingFor(m.Schematic), "soak.for-image-")
}

func TestUpgradeConfig_ArrivesInOneBoot(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		from   string
		commit func(*scenario)
		calls  string
	}{
		"extension":          {"v1.13.6", (*scenario).pushImage, "config-stage install reboot"},
		"one call":           {"v1.12.6", (*scenario).pushImage, "config-stage legacy-upgrade"},
		"version and reboot": {"v1.13.6", func(s *scenario) { s.cluster.reboot++; s.bump("v1.13.7", "v1.35.2") }, "config-stage install reboot"},
		// Try mode still protects a change that cannot need the image.
		"version and live": {"v1.13.6", func(s *scenario) { s.cluster.live++; s.bump("v1.13.7", "v1.35.2") }, "config-try install reboot"},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 1, func(s *scenario) {
				c.commit(s)
				s.awaitUpgraded()
				for _, machine := range []string{" cp-1", " w-1"} {
					own := slices.DeleteFunc(s.journal(changingCalls...), func(call string) bool { return !strings.HasSuffix(call, machine) })
					require.Equal(s.t, c.calls, strings.ReplaceAll(strings.Join(own, " "), machine, ""))
				}
			}, startingAt(c.from, "v1.35.2"))
		})
	}
}

func TestUpgradeConfig_FlagsForTheNextKubernetesComeLast(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.cluster.live += 2 // It changes a flag of the API server.
		s.bump("v1.13.7", "v1.36.2")
		s.await("the try", func(state *clusterstate.State) bool { return statetest.Alone(state).Rollout != nil })
		require.Empty(s.t, s.each(s.cluster.behind))
	}, startingAt("v1.13.6", "v1.35.2"))
}

func TestUpgradeConfig_WaitsWithItsImage(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.pushImage()
		s.awaitStatus("w-1", "^ChangePending: .*'ichor node upgrade w-1 --cluster prod'")
		time.Sleep(30 * time.Minute)
		require.Empty(s.t, s.having(firstImageSetting))
		s.awaitOperation(s.signUpgrade(s.cluster, "w-1", ""), clusterstate.OperationCompleted)
		require.Equal(s.t, []string{"w-1"}, s.having(firstImageSetting))
		require.Equal(s.t, "s s1", s.each(schematicOf))
	}, manualReboots)
}

func TestUpgradeConfig_RefusedBeforeTheInstall(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.cluster.spoiled = model.SettingRefused
		s.pushImage()
		s.awaitCluster("^InstallFailed: .*cp-1 did not store the config for its new image .*nothing was installed")
		require.Empty(s.t, s.calls("install"))
		s.cluster.spoiled = ""
		s.push("the correction")
		s.awaitUpgraded()
	})
}

func TestUpgradeConfig_FailedInstallRemovesIt(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.breakImage("01:v1.13.6", model.ImageFailsInstall)
		s.pushImage()
		s.awaitCluster("^InstallFailed: ")
		time.Sleep(30 * time.Minute)
		require.Empty(s.t, s.having(firstImageSetting))
		require.Empty(s.t, s.calls("reboot"))
		require.Empty(s.t, s.each(cordonOf))
	})
}

func TestUpgradeConfig_BadConfigIsRolledBack(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		s.cluster.versions = versions{"v1.13.7", "v1.36.2"}
		s.commit(fileWith(model.SettingStopsBoot))
		s.awaitStatus("cp-2", "^RolloutStopped: the new config failed on cp-2 and was rolled back")
		time.Sleep(30 * time.Minute)
		require.Empty(s.t, s.having(model.SettingStopsBoot))
		require.Equal(s.t, "v1.13.6 v1.13.7 v1.13.6 v1.13.6", s.each(talosOf))
		s.commit("")
		s.awaitUpgraded()
	})
}

func TestUpgradeConfig_FallbackRestoresThePreviousConfig(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.breakImage("01:v1.13.6", model.ImageFallsBack)
		s.locked(func() { s.machine("cp-2").StopsBootWith = firstImageSetting })
		s.pushImage()
		s.awaitCluster("^RolledBack: ")
		s.await("the previous config", func(*clusterstate.State) bool {
			return s.machine("cp-2").NotReady() == "" && !s.machine("cp-2").Persistent.Has(firstImageSetting)
		})
		time.Sleep(30 * time.Minute)
		require.Empty(s.t, s.having(firstImageSetting))
		require.Equal(s.t, []string{"cp-2"}, s.calls("install"))
	})
}

// The previous config would take the new image off the network, so they go back together.
func TestUpgradeConfig_BrokenPairGoesBackTogether(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.pushImage()
		s.awaitUpgraded()
		s.breakImage("02:v1.13.6", model.ImageNeverReady)
		s.cluster.reboot++
		s.pushImage()
		s.awaitCluster("^UpgradeStopped: .*now runs the new image .* with the (new config|config in Git)")
		broken := s.calls("install")[3]
		require.Equal(s.t, []string{broken}, s.having("soak.for-image-2"))

		s.cluster.schematics, s.cluster.reboot = 1, 0
		s.push("the revert")
		s.awaitStatus(broken, fmt.Sprintf("'ichor node upgrade %s --cluster prod'", broken))
		time.Sleep(30 * time.Minute)
		require.Equal(s.t, []string{broken}, s.having("soak.for-image-2"))
		s.awaitOperation(s.signUpgrade(s.cluster, broken, ""), clusterstate.OperationCompleted)
		s.awaitUpgraded()
		require.Empty(s.t, s.having("soak.for-image-2"))
	})
}

func TestUpgradeConfig_InWaves(t *testing.T) {
	t.Parallel()
	play(t, 1, 6, func(s *scenario) {
		s.pushImage()
		s.await("a wave", func(state *clusterstate.State) bool { return len(state.Wave()) >= 2 })
		s.awaitUpgraded()
		require.Len(s.t, s.calls("reboot"), 7)
		require.Empty(s.t, s.calls("config-try"))
	}, inWavesOf(3))
}

func TestUpgradeConfig_ReservedFlagHoldsTheUpgrade(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.commit("cluster: {apiServer: {extraArgs: {tls-min-version: VersionTLS12}}}")
		s.awaitReady()
		s.cluster.versions = versions{"v1.14.1", "v1.36.2"}
		s.commit("cluster: {apiServer: {extraArgs: {" + model.FlagStopsAPIServer + ": x}}}")
		time.Sleep(time.Hour)
		s.awaitCluster("--tls-min-version of kube-apiserver, which Talos v1.14.1 refuses")
		require.Empty(s.t, s.calls("install"))
		s.commit("")
		s.awaitUpgraded()
	})
}

// awaitCallTo returns as soon as a machine has taken a call.
func (s *scenario) awaitCallTo(action, name string) {
	for taken, start := false, time.Now(); !taken; time.Sleep(100 * time.Millisecond) {
		require.Less(s.t, time.Since(start), 2*time.Hour, "no %s on %s", action, name)
		taken = slices.Contains(s.calls(action), name)
	}
}

func TestUpgradeConfig_WithdrawnAfterTheInstallIsNotBooted(t *testing.T) {
	t.Parallel()
	pause := func(s *scenario) {
		s.cluster.paused = "w-1"
		s.push("a pause")
		time.Sleep(20 * time.Minute)
		s.cluster.paused = ""
	}
	for name, then := range map[string]func(*scenario){
		"removed":          func(*scenario) {},
		"replaced":         func(s *scenario) { s.patchOnly(fileWith("soak.harmless"), "w-1") },
		"paused":           pause,
		"paused, reverted": func(s *scenario) { pause(s); s.cluster.versions = versions{"v1.13.6", "v1.36.2"} },
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 1, func(s *scenario) {
				s.locked(func() { s.machine("w-1").Delays[model.DelayInstaller] = 4 * time.Minute })
				s.cluster.versions = versions{"v1.13.7", "v1.36.2"}
				s.patchOnly(fileWith(model.SettingLocksOut), "w-1")
				s.push("a version and a config")
				s.awaitCallTo("install", "w-1")
				clear(s.fleet.bad)
				then(s)
				s.push("the correction")
				time.Sleep(time.Hour)
				require.Empty(s.t, s.having(model.SettingLocksOut))
				require.Equal(s.t, "v1.13.7 v1.13.7", s.each(talosOf))
				require.Equal(s.t, []string{"cp-1", "w-1"}, s.calls("reboot"))
			})
		})
	}
}

func TestUpgradeConfig_RefusedFlagIsNotRestored(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.commit("cluster: {apiServer: {extraArgs: {tls-min-version: VersionTLS12}}}")
		s.awaitReady()
		s.cluster.versions = versions{"v1.14.1", "v1.36.2"}
		s.commit(fileWith(model.SettingStopsBoot))
		s.awaitCluster("^UpgradeStopped: .*now runs the new image .* with the (new config|config in Git)")
		require.Equal(s.t, "v1.14.1", s.each(talosOf))
		require.Empty(s.t, s.having("tls-min-version"))
		s.commit("")
		s.awaitUpgraded()
	})
}

// A boot permits one install, so a retry first boots the old image.
func TestUpgradeConfig_RetryBootsTheOldImageWithoutIt(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.breakImage("01:v1.13.6", model.ImageFailsInstall)
		s.pushImage()
		s.awaitCluster("^InstallFailed: ")
		time.Sleep(5 * time.Minute)
		s.locked(func() { clear(s.cluster.c.Images) })
		before := len(s.journal(changingCalls...))
		s.awaitOperation(s.signUpgrade(s.cluster, "cp-1", ""), clusterstate.OperationCompleted)
		require.Equal(s.t, []string{"reboot cp-1", "config-stage cp-1", "install cp-1", "reboot cp-1"}, s.journal(changingCalls...)[before:])
	})
}

func TestUpgradeConfig_DoesNotBootAHalfInstalledSystem(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.breakImage("v1.13.7", model.ImageFailsLate)
		s.cluster.reboot++
		s.bump("v1.13.7", "v1.36.2")
		s.awaitCluster("^InstallFailed: ")
		time.Sleep(30 * time.Minute)
		require.Empty(s.t, s.calls("reboot"))
		s.locked(func() { clear(s.cluster.c.Images) })
		s.locked(func() { s.machine("cp-1").TouchedAt = time.Now(); s.machine("cp-1").Rollback() })
		time.Sleep(5 * time.Minute)
		s.awaitOperation(s.signUpgrade(s.cluster, "cp-1", bootEntryChecked), clusterstate.OperationCompleted)
		s.awaitUpgraded()
	})
}

func TestUpgradeConfig_PowerCutBeforeTheInstall(t *testing.T) {
	t.Parallel()
	for name, setting := range map[string]string{"harmless": "soak.harmless", "harmful": model.SettingStopsBoot} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 2, func(s *scenario) {
				s.cluster.versions = versions{"v1.13.7", "v1.36.2"}
				s.patchOnly(fileWith(setting), "w-1", "w-2")
				s.push("a version and a config")
				s.awaitCallTo("config-stage", "w-1")
				s.power(false, "w-1")
				time.Sleep(time.Minute)
				s.power(true, "w-1")
				if name == "harmful" {
					time.Sleep(30 * time.Minute)
					s.awaitCluster("w-1 restarted before its install .*rolls the config back")
					require.Empty(s.t, s.having(setting))
					clear(s.fleet.bad)
					s.push("the correction")
				}
				s.awaitUpgraded()
			})
		})
	}
}

// A node cannot show which custom image it runs, so only the staged config tells of the finished install.
func TestUpgradeConfig_CustomImageKeepsItAcrossAPause(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		const file = "clusters/prod/cluster.yaml"
		s.locked(func() { s.machine("cp-1").Delays[model.DelayInstaller] = 4 * time.Minute })
		s.cluster.reboot++
		s.fleet.bad[file] = strings.Replace(s.fleet.files()[file], "install: {", "install: {image: registry.example.com/custom/installer, ", 1)
		s.push("an image and its config")
		s.awaitCallTo("install", "cp-1")
		for _, s.cluster.paused = range []string{"cp-1", ""} {
			s.push("a pause, or its end")
			time.Sleep(30 * time.Minute)
		}
		require.Equal(s.t, []string{"config-stage cp-1", "install cp-1", "reboot cp-1"}, s.journal(changingCalls...)[:3])
	})
}

func TestUpgrade_RevertKeepsAnAPIServerWhoseKubeletFails(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.breakImage("kubelet:v1.36.2", model.ImageNeverReady)
		s.bump("v1.13.6", "v1.36.2")
		s.awaitCluster("^UpgradeStopped: ")
		s.bump("v1.13.6", "v1.35.2")
		time.Sleep(20 * time.Minute)
		require.Equal(s.t, "v1.36.2 v1.35.2", s.each(releasesOf(render.APIServer))+" "+s.each(releasesOf(render.Kubelet)))
	}, startingAt("v1.13.6", "v1.35.2"))
}

func TestUpgradeConfig_RevertWithANewSchematicRepairsAStoppedBoot(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.breakWith(fragile, "w-1")
		s.commit(fileWith(fragile))
		s.awaitCall("reboot", "w-1")
		s.sleep(2 * time.Minute)

		s.cluster.schematics++
		s.commit("")
		s.awaitUpgraded()
		require.Empty(t, s.having(fragile))
	})
}

func TestUpgradeConfig_FailedUpgradeIsNoRemedyForAnotherMachine(t *testing.T) {
	t.Parallel()
	for _, harm := range []string{model.SettingStopsBoot, model.SettingCrashesPods} {
		t.Run(harm, func(t *testing.T) {
			play(t, 1, 2, func(s *scenario) {
				s.cluster.schematics++
				s.commitToWorkers(fileWith(harm))
				s.awaitCluster("^(UpgradeStopped|WorkloadsRegressed)")
				s.hang("kubelet", "w-2")
				s.sleep(15 * time.Minute)

				require.Contains(t, s.problems(), "machine/w-2")
				require.NotContains(t, statetest.Message(s.state().Machines["w-2"].Ready), "node upgrade w-2")
				for _, problem := range s.read().Problems {
					require.NotContains(t, problem.Remedy, "node upgrade w-2")
				}
			}, withWorkloads, unreported)
		})
	}
}

func TestUpgradeConfig_RollsBackToAConfigFromAfterTheVersionChange(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.cluster.versions = versions{"v1.13.7", "v1.36.2"}
		s.commitToWorkers(sysctl("vm.swappiness"))
		s.awaitCallTo("config-confirm", "w-1")
		require.Equal(s.t, "v1.13.6", s.machine("w-1").Version)

		s.commitToWorkers(fileWith(model.SettingStopsBoot))
		s.await("the boot", func(*clusterstate.State) bool { return s.machine("w-1").Version == "v1.13.7" })
		require.Equal(s.t, []string{"w-1"}, s.having(model.SettingStopsBoot))
		s.sleep(30 * time.Minute)
		require.Empty(s.t, s.having(model.SettingStopsBoot))
		require.True(s.t, s.machine("w-1").Active.Has("vm.swappiness"))

		s.commitToWorkers(sysctl("vm.swappiness"))
		s.awaitUpgraded()
	})
}
