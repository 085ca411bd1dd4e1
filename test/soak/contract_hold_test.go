package soak

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

// The new version does not pass the hold, so the correction needs a reboot of its own.
func TestContract_CoversACorrectionThatPrecedesItsUpgrade(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.commitToWorkers(sysctl(model.SettingLosesDevice))
		s.requireApplied(clusterstate.ResultFailure, "WorkloadsRegressed")
		s.cluster.versions = versions{"v1.13.7", "v1.36.2"}
		s.commitToWorkers(fileWith("valid"))
		require.Contains(s.t, s.applyPlanText(), "this run may reboot w-1")
		s.requireApplied(clusterstate.ResultSuccess, "")
		require.False(s.t, s.stopped)
	}, withoutAgent)
}
