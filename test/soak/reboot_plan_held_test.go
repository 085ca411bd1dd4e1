package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/model"
)

func TestReboot_PlanAllowsForAHeldConfig(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.startWeb(4)
		s.cluster.reboots = "manual"
		s.commitToWorkers(fileWith(model.SettingCrashesPods))
		s.sleep(5 * time.Minute)
		s.typed("ichor node reboot w-1")
		s.sleep(20 * time.Minute)
		warnings := s.planOfOperation(s.signAction("reboot", "w-2", "")).Warnings
		s.sleep(15 * time.Minute)
		require.NotContains(t, s.having(model.SettingCrashesPods), "w-2", s.describeCommit())
		require.Contains(t, warnings, "w-2 boots the config change that has been waiting for its reboot, unless the workload check holds it")
	}, unreported)
}
