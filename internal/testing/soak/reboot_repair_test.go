package soak

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/testing/model"
	"ichor.maesh.dev/statefile"
)

// rebootBeforeCorrection signs the reboot of a failing worker whose correction is queued behind the
// control planes, and calls arm just before.
func rebootBeforeCorrection(s *scenario, arm func()) {
	s.commitToWorkers(fileWith(model.SettingStopsBoot))
	s.awaitCall("reboot", "w-1")
	s.commit(fileWith("good"))
	s.await("the reboot of a control plane", func(state *statefile.State) bool {
		return state.Rollout != nil && state.Rollout.Machine != "w-1" && state.Rollout.Phase == "reboot"
	})
	arm()
	op := s.awaitCompletedOrPaused(s.signAction("reboot", "w-1", ""))
	require.Equal(s.t, statefile.OperationCompleted, op.Phase, op.Message)
	require.True(s.t, s.machine("w-1").Active.Has("good"))
	s.requireSuccess()
}

func TestFailure_SignedRebootBootsTheCorrection(t *testing.T) {
	t.Parallel()
	play(t, 3, 2, func(s *scenario) { rebootBeforeCorrection(s, func() {}) })
}

func TestRebootWithCorrection_AgentKilled(t *testing.T) {
	t.Parallel()
	atEachPoint(t, "a signed reboot with a correction", 15, func(t *testing.T, point int) (killed bool) {
		play(t, 1, 2, func(s *scenario) {
			first := s.hosts[0].process
			rebootBeforeCorrection(s, func() { s.locked(func() { killAtEffect(first, point) }) })
			killed = first.isDead()
		})
		return killed
	})
}
