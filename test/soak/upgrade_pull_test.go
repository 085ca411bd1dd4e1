package soak

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

func TestFailedPull_RebootsNothing(t *testing.T) {
	t.Parallel()
	for image, to := range map[string]versions{":v1.13.7": {"v1.13.7", "v1.36.2"}, "kube-apiserver:v1.36.3": {"v1.13.6", "v1.36.3"}} {
		t.Run(image, func(t *testing.T) {
			play(t, 1, 1, func(s *scenario) {
				s.breakImage(image, model.ImageMissing)
				s.cluster.versions = to
				s.commit(fileWith("soak.new"))
				s.sleep(3 * time.Minute)
				require.Regexp(s.t, "^ImagePullFailed: .*not found.*if the pull needs the new config, let the config go first",
					readout.Of(s.state().Ready).Reason+": "+statetest.Message(s.state().Ready))
				require.Contains(s.t, s.read().Problems[0].Remedy, "git revert --no-edit -m 1 "+s.w.git.Tip()[:12])
				s.sleep(time.Hour)
				require.Empty(s.t, s.journal("config-stage", "reboot"))

				s.bump("v1.13.6", "v1.36.2")
				s.awaitReady()
				require.Len(s.t, s.having("soak.new"), 2)
			})
		})
	}
}

func TestFailedPull_WaitsOnlyForAChangeToPulls(t *testing.T) {
	t.Parallel()
	for patch, waits := range map[string]bool{
		"machine: {sysctls: {soak.new: '1'}}": false,
		"machine: {registries: {mirrors: {factory.talos.dev: {endpoints: [https://mirror.example.com]}}}}": true,
	} {
		play(t, 1, 1, func(s *scenario) {
			s.breakImage(":v1.13.7", model.ImageMissing)
			s.locked(func() { s.machine("cp-1").Delays[model.DelayPull] = time.Second })
			s.commitVersion("v1.13.7", patch)
			s.awaitCluster("^ImagePullFailed")
			require.Equal(s.t, waits, slices.Contains(s.calls("config-confirm"), "cp-1"), patch)
		})
	}
}

func TestRefusedUpgrade_KeepsItsConfig(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.breakImage(":v1.13.7", model.ImageFailsInstall)
		s.commitVersion("v1.13.7", fileWith("soak.new"))
		s.awaitCluster("^InstallFailed: .*now runs the previous image .* with its previous config")
		s.sleep(time.Hour)
		require.Empty(s.t, s.calls("reboot"))
		require.False(s.t, s.machine("cp-1").Persistent.Has("soak.new"))
	})
}

func TestFailedPull_MirrorOfAnotherMachineReleasesNoReboot(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.breakImage("kube-apiserver:v1.36.3", model.ImageMissing)
		s.patchOnly(fileWith("soak.new"), "cp-1")
		s.fleet.bad["clusters/prod/all.yaml"] = "machine: {registries: {mirrors: {factory.talos.dev: {endpoints: [https://mirror.example.com]}}}}"
		s.bump("v1.13.6", "v1.36.3")
		s.sleep(time.Hour)
		require.Equal(s.t, "ImagePullFailed", readout.Of(s.state().Ready).Reason)
		require.Empty(s.t, s.calls("reboot"))
	})
}

func TestPendingUpgrade_LetsTheCorrectionOfAHoldPass(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.commitToWorkers(fileWith(model.SettingLosesDevice))
		s.awaitCluster("^WorkloadsRegressed")
		s.bump("v1.13.7", "v1.36.2")
		s.sleep(10 * time.Minute)
		s.commitToWorkers(fileWith("soak.corrected"))
		s.sleep(2 * time.Hour)
		require.Empty(s.t, s.hurtMachines())
	}, withPlugins, unreported)
}

// The machine has booted that config with its previous image, but only by accident.
func TestFailedPull_ConfigOfAFallbackIsNoReturn(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.breakImage(":v1.13.7", model.ImageFallsBack)
		s.commitVersion("v1.13.7", fileWith("soak.new"))
		s.awaitCluster("^RolledBack")
		s.sleep(5 * time.Minute)
		s.commitVersion("v1.13.6", "")
		s.awaitReady()
		s.sleep(30 * time.Minute)

		s.breakImage(":v1.13.8", model.ImageMissing)
		s.commitVersion("v1.13.8", fileWith("soak.new"))
		s.sleep(time.Hour)
		require.Len(s.t, s.calls("reboot"), 2)
	}, withSDBoot)
}
