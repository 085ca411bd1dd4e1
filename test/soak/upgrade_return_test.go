package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

func (s *scenario) revertToDefaultImage() {
	s.cluster.schematics = 0
	s.push("the revert")
}

func TestImageReturn_FromAFirstSchematicThatFails(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.breakImage("01:v1.13.6", model.ImageNeverReady)
		s.pushImage()
		s.awaitCluster("^UpgradeStopped: .*now runs the new image")
		s.revertToDefaultImage()
		s.awaitStatus("cp-1", "'ichor node upgrade cp-1 --cluster prod'")
		s.sleep(20 * time.Minute)
		require.Empty(s.t, s.calls("config-try"))
		require.NotRegexp(s.t, "declare|spec.install.image", statetest.Message(s.state().Ready)+statetest.Message(s.state().Machines["cp-1"].Ready))

		s.awaitOperation(s.signUpgrade(s.cluster, "cp-1", ""), clusterstate.OperationCompleted)
		s.awaitUpgraded()
		require.Empty(s.t, s.having(firstImageSetting))
	})
}

func TestImageReturn_FromAFirstSchematicThatWorks(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.pushImage()
		s.awaitUpgraded()
		s.revertToDefaultImage()
		s.awaitUpgraded()
		require.Equal(s.t, []string{"cp-1", "w-1", "cp-1", "w-1"}, s.calls("install"))
	})
}

func TestImageReturn_EndsWithTheNextInstall(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.pushImage()
		s.awaitUpgraded()
		s.sleep(time.Hour)
		s.bump("v1.13.7", "v1.36.2")
		s.awaitUpgraded()
		s.revertToDefaultImage()
		s.awaitCluster("^WouldLoseExtensions")
		require.Len(s.t, s.calls("install"), 2)
	})
}

func TestImageReturn_FailedVersionIsNotAdvised(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.breakImage(":v1.13.7", model.ImageNeverReady)
		s.bump("v1.13.7", "v1.36.2")
		s.awaitCluster("^UpgradeStopped")
		s.bump("v1.13.6", "v1.36.2")
		s.sleep(10 * time.Minute)
		printed := s.conditions() + statetest.Message(s.state().Ready) + statetest.Message(s.state().Machines["cp-1"].Ready)
		require.Contains(s.t, printed, "--allow-downgrade")
		require.NotContains(s.t, printed, "raise the version")
	})
}

func TestPausedUpgrade_EndsOnlyWithACommitOfAnotherImage(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.commitVersion("v1.13.7", fileWith(model.SettingStopsBoot))
		s.sleep(5 * time.Minute)
		name := s.signUpgrade(s.cluster, "cp-1", "")
		s.sleep(50 * time.Minute)
		require.Equal(s.t, clusterstate.OperationPaused, s.operationNamed(name).Phase, "the rollback of its config is no commit")

		s.atConsole("cp-1", (*model.Machine).PowerCycle)
		s.commitVersion("v1.13.8", "")
		s.sleep(10 * time.Minute)
		require.True(s.t, s.operationNamed(name).Phase.Over())
	}, withSDBoot, manualReboots, unreported)
}
