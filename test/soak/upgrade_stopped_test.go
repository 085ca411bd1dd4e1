package soak

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

func TestUpgrade_PausedOperationBlocksNoOther(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.breakImage(":v1.13.7", model.ImageFallsBack)
		s.bump("v1.13.7", "v1.36.2")
		s.awaitOperation(s.signUpgrade(s.cluster, "cp-1", ""), clusterstate.OperationPaused)
		s.breakImage(":v1.13.7", 0)
		s.awaitOperation(s.signUpgrade(s.cluster, "cp-1", bootEntryChecked), clusterstate.OperationCompleted)
	}, manualReboots)
}

// stopAtWorker leaves w-1 booted into an installation that never becomes ready.
func (s *scenario) stopAtWorker(image string) {
	s.awaitCluster("1 of 3")
	s.breakImage(image, model.ImageNeverReady)
	s.awaitCluster("^UpgradeStopped: .*w-1")
}

func TestUpgrade_RetryKeepsLastWorkingBootEntry(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.bump("v1.13.7", "v1.36.2")
		s.stopAtWorker(":v1.13.7")
		require.Contains(s.t, display.Text(s.awaitOperation(s.signUpgrade(s.cluster, "w-1", ""), clusterstate.OperationPaused).Message), "last working")
		require.Equal(s.t, []string{"cp-1", "w-1"}, s.calls("install"))
	})
}

func TestUpgrade_RevertEndsStopAtUnreachableMachine(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.bump("v1.13.7", "v1.36.2")
		s.stopAtWorker(":v1.13.7")
		s.locked(func() { s.machine("w-1").PowerOff() })
		s.bump("v1.13.6", "v1.36.2")
		s.awaitCluster("^MachinesNotReady")
	})
}

func TestUpgrade_RevertRemembersFailedCustomImage(t *testing.T) {
	t.Parallel()
	const file = "clusters/prod/cluster.yaml"
	play(t, 1, 2, func(s *scenario) {
		good := s.fleet.bad[file]
		s.fleet.bad[file] = strings.Replace(good, "/good", "/bad", 1)
		s.push("a bad image")
		s.stopAtWorker("/bad:v1.13.6")
		s.fleet.bad[file] = good
		s.push("the revert")
		s.awaitCluster("^Upgrading")
		s.breakImage("/bad:v1.13.6", 0)
		s.awaitUpgraded()
		require.NotContains(s.t, s.each(func(m *model.Machine) string { return m.Image }), "/bad")
	}, func(s *scenario) {
		s.fleet.bad[file] = strings.Replace(s.fleet.files()[file], "install: {", "install: {image: registry.example.com/good, ", 1)
	})
}

func TestUpgrade_IncludesChangeThatNeedsReboot(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.cluster.reboot++
		s.bump("v1.13.7", "v1.36.2")
		s.awaitStatus("cp-1", "^ChangePending: .*with its upgrade")
		s.awaitOperation(s.signUpgrade(s.cluster, "cp-1", ""), clusterstate.OperationCompleted)
		s.awaitUpgraded()
		require.Len(s.t, s.calls("reboot"), 1)
	}, manualReboots)
}

func TestUpgrade_DrainSurvivesBriefOutage(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.locked(func() { s.machine("w-1").Node.Pods = 60 })
		s.bump("v1.13.7", "v1.36.2")
		s.awaitCluster("draining w-1")
		time.Sleep(3 * time.Minute)
		s.locked(func() { s.hosts[0].link(s.machine("w-2").IP).mode, s.cluster.c.Journal = "refused", nil })
		time.Sleep(30 * time.Second)
		s.heal()
		s.awaitUpgraded()
		require.Equal(s.t, []string{"install w-1", "uncordon w-1"}, s.journal("install", "uncordon")[:2])
	})
}

func TestUpgrade_DiskImageWithExtensionsRequestsNothing(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		require.Contains(s.t, s.conditions(), "UpgradePending")
		require.Nil(s.t, s.state().Upgrade)
	}, func(s *scenario) {
		s.machine("cp-1").Preinstalled, s.machine("cp-1").Schematic = true, strings.Repeat("ab", 32)
	})
}
