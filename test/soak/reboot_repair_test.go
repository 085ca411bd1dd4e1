package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

// rebootBeforeCorrection signs the reboot of a failing worker whose correction is queued behind the
// control planes, and calls arm just before.
func rebootBeforeCorrection(s *scenario, arm func()) {
	s.commitToWorkers(fileWith(model.SettingStopsBoot))
	s.awaitCall("reboot", "w-1")
	s.commit(fileWith("good"))
	s.await("the reboot of a control plane", func(state *clusterstate.State) bool {
		return statetest.Alone(state).Rollout != nil && statetest.Alone(state).Rollout.Machine != "w-1" && statetest.Alone(state).Rollout.Phase == "reboot"
	})
	arm()
	op := s.awaitCompletedOrPaused(s.signAction("reboot", "w-1", ""))
	require.Equal(s.t, clusterstate.OperationCompleted, op.Phase, display.Text(op.Message))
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

func TestCanary_RepairRebootsBootNoUntestedConfig(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.hang("etcd", "cp-2", "cp-3")
		s.sleep(4 * time.Minute)
		for _, name := range []string{"cp-2", "cp-3"} {
			s.sign(s.cluster.c, nodeBody(s.machine(name), "reboot", ""), true, time.Hour)
		}
		s.commit(fileWith(model.SettingStopsBoot))
		s.sleep(time.Hour)
		require.Empty(s.t, s.having(model.SettingStopsBoot), "the only canary is rolled back")
		require.Equal(s.t, clusterstate.ResultFailure, s.read().Sync.Result)
	})
}

func TestFailure_RepairRebootDoesNotWaitForAHeldRetry(t *testing.T) {
	t.Parallel()
	play(t, 5, 1, func(s *scenario) {
		s.hang("kubelet", "cp-2")
		s.sleep(4 * time.Minute)
		s.locked(func() {
			s.machine("cp-2").Inject(model.Fault{Method: "ApplyConfiguration", Kind: model.Fail, Code: codes.InvalidArgument, Text: "disk full", Times: 1})
		})
		s.patchOnly(fileWith("good"), "cp-2")
		s.push("a file")
		s.await("the refusal", func(state *clusterstate.State) bool {
			return statetest.Alone(state).Rollout != nil && statetest.Alone(state).Rollout.Failures > 0
		})
		s.power(false, "cp-3")
		s.awaitOperation(s.signAction("reboot", "cp-2", ""), clusterstate.OperationCompleted)
	})
}

func TestFailure_PausedRebootNamesTheRebootForItsCorrection(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"cp-1", "w-1"} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 2, func(s *scenario) {
				s.patchOnly(fileWith(model.SettingStopsBoot), name)
				first := s.signAction("reboot", name, "")
				s.awaitCall("reboot", name)
				s.fleet.bad["clusters/prod/pool.yaml"] = fileWith("good")
				s.push("a correction")
				paused := s.awaitOperation(first, clusterstate.OperationPaused)
				require.Regexp(s.t, "ichor operation cancel .* then .*'ichor node reboot "+name, display.Text(paused.Message))

				s.control(s.cluster, paused, false, "")
				s.awaitOperation(first, clusterstate.OperationCancelled)
				s.awaitOperation(s.typed("ichor node reboot "+name+" --cluster prod"), clusterstate.OperationCompleted)
				s.requireSuccess()
			}, manualReboots)
		})
	}
}

func TestFailure_RebootRemedyOfALoneWorkerIsValid(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.hang("kubelet", "w-1")
		s.awaitOperation(s.follow("ichor node reboot w-1"), clusterstate.OperationCompleted)
	}, func(s *scenario) { s.cluster.dedicated = true })
}
