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

func TestStaging_RepairRebootRetriesItsCorrection(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		rebootBeforeCorrection(s, func() {
			s.locked(func() {
				s.machine("w-1").Inject(model.Fault{Method: "ApplyConfiguration", Kind: model.Fail, Code: codes.InvalidArgument, Text: "disk full", Times: 1})
			})
		})
	})
}

// A reboot that repairs a hung kubelet must boot neither the config that Git has dropped nor its untested successor.
func TestStaging_RepairRebootRemovesAConfigThatWasOnlyStaged(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.patchOnly(fileWith("first"), "w-1")
		s.push("a file")
		s.awaitStatus("w-1", "^RebootRequired: a config change is staged")
		s.hang("kubelet", "w-1")
		s.sleep(4 * time.Minute)

		s.fleet.bad["clusters/prod/pool.yaml"] = fileWith(model.SettingStopsBoot)
		op := s.awaitCompletedOrPaused(s.signAction("reboot", "w-1", ""))
		require.Equal(s.t, clusterstate.OperationCompleted, op.Phase, display.Text(op.Message))
		require.Contains(s.t, display.Text(op.Message), "it does not have the config change in Git yet")
		require.False(s.t, s.machine("w-1").Active.Has("files"))

		// The rollout tests the new config, and rolls it back.
		s.cluster.reboots = "automatic"
		s.push("automatic reboots")
		s.awaitStatus("w-1", "was rolled back")
		require.Equal(s.t, clusterstate.ResultFailure, s.read().Sync.Result)
	}, manualReboots)
}

func TestStaging_SignedRebootBootsNoRevertedConfig(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.patchOnly(fileWith(model.SettingStopsBoot), "w-1")
		s.push("a file")
		s.awaitStatus("w-1", "^RebootRequired: a config change is staged")

		clear(s.fleet.bad)
		op := s.awaitCompletedOrPaused(s.signAction("reboot", "w-1", ""))
		require.Equal(s.t, clusterstate.OperationCompleted, op.Phase, display.Text(op.Message))
		require.Empty(s.t, s.having(model.SettingStopsBoot))
		s.requireSuccess()
	}, manualReboots)
}

func TestStaging_TryWaitsForASignedRebootAtAGate(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.setDatabase("ready: false")
		s.cluster.rollout = databaseGate
		s.freezeFor(24 * time.Hour)
		s.patchOnly(fileWith("good"), "w-2")
		reboot := s.signAction("reboot", "w-2", "")
		s.await("the gate", func(state *clusterstate.State) bool { return len(state.GateWaits) > 0 })

		s.fleet.bad["clusters/prod/all.yaml"] = sysctl("vm.swappiness")
		s.cluster.rollout = databaseGate
		s.push("a live setting, which ends the freeze")
		s.sleep(3 * time.Minute)
		s.setDatabase("ready: true")
		s.awaitOperation(reboot, clusterstate.OperationCompleted)
		require.True(s.t, s.machine("w-2").Active.Has("good"))
		s.requireSuccess()
		require.Equal(s.t, []string{"w-2"}, s.calls("reboot"))
	})
}

func TestRemedies_NoRebootAfterAMajorityLostItsData(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.locked(func() {
			for _, name := range []string{"cp-1", "cp-2"} {
				m := s.machine(name)
				m.WipeEtcd()
				m.PowerCycle()
				m.TouchedAt, m.DownBy = time.Now(), ""
			}
		})
		s.sleep(20 * time.Minute)
		state := s.state()
		require.Contains(s.t, s.read().Health.Message, "etcd has lost quorum")
		for name, m := range state.Machines {
			require.NotContains(s.t, statetest.Message(m.Ready), "ichor node reboot", name)
		}
	})
}
