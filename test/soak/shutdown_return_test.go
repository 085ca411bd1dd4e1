package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

// returnWithout shuts the cluster down for an hour, and starts all machines but one.
func (s *scenario) returnWithout(missing string) (shutdown string) {
	shutdown = s.signClusterShutdown(s.cluster)
	s.awaitOperation(shutdown, clusterstate.OperationShutDown)
	s.sleep(time.Hour)
	for _, name := range s.cluster.names() {
		if name != missing {
			s.powerUp(name)
		}
	}
	s.awaitStep(shutdown, clusterstate.ShutdownReturning)
	return shutdown
}

func TestShutdown_EndsWithoutAWorker(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		shutdown := s.returnWithout("w-2")
		returned := time.Now()
		s.sleep(3 * time.Minute)
		require.True(s.t, s.snapshotList()[0].Time.After(returned), "the schedule continues")
		s.signBackup()
		s.awaitOperation("op-2", clusterstate.OperationCompleted)
		require.Equal(s.t, clusterstate.ShutdownReturning, s.state().ShutdownStage())

		require.Contains(s.t, display.Text(s.awaitOperation(shutdown, clusterstate.OperationCompleted).Message), "2 of 3 machines restarted, and w-2 is not back")
		require.InDelta(s.t, 20, time.Since(returned).Minutes(), 1)
		s.awaitStatus("w-2", "^Unreachable")
		titles, _ := s.notices(10 * time.Minute)
		require.Contains(s.t, titles, "prod: w-2 is unreachable (Unreachable)")
	}, withBackups)
}

func TestShutdown_EndsWithoutEtcd(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		require.Contains(s.t, display.Text(s.awaitOperation(s.returnWithout("cp-1"), clusterstate.OperationCancelled).Message), "etcd is not back after 20m")
		s.powerUpAll()
		s.awaitReady()
	})
}

func TestShutdown_EndsInAPausedCluster(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		shutdown := s.signClusterShutdown(s.cluster)
		s.awaitOperation(shutdown, clusterstate.OperationShutDown)
		s.cluster.paused = "prod"
		s.push("pause")
		s.awaitCluster("^Paused")
		s.powerUpAll()
		s.awaitOperation(shutdown, clusterstate.OperationCompleted)
	})
}

func TestShutdown_AgainDuringTheReturn(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		first := s.returnWithout("w-2")
		s.sleep(2 * time.Minute)
		second, planned := s.submitShutdown(30 * time.Minute)
		require.Less(s.t, s.timeUntilOff(), planned)
		require.Contains(s.t, display.Text(s.awaitOperation(first, clusterstate.OperationCancelled).Message), "superseded by "+second)
		require.Contains(s.t, display.Text(s.awaitOperation(second, clusterstate.OperationShutDown).Message), "stored etcd-")

		// One that arrives while the cluster is off must not run when the power returns.
		require.Contains(s.t, display.Text(s.awaitOperation(s.signClusterShutdown(s.cluster), clusterstate.OperationRefused).Message), "shut down by "+second)
		s.powerUpAll()
		s.awaitOperation(second, clusterstate.OperationCompleted)
		s.awaitReady()
	}, withBackups, withInbox)
}

func TestShutdown_AgainWithoutAgent(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.signClusterShutdown(s.cluster)
		s.apply(nil)
		s.powerUp("cp-1", "w-1")
		s.sleep(5 * time.Minute)
		require.Empty(s.t, s.planOfOperation(s.signClusterShutdown(s.cluster)).Blockers)
		s.apply(nil)
		require.Empty(s.t, s.powered())
	}, withoutAgent, withBackups)
}

// The return waits for a machine that only its rollback can repair.
func TestShutdown_ReturnLetsARollbackRun(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.commitTo("w-1", fileWith(model.SettingStopsBoot))
		s.awaitBrokenBoot("w-1")
		shutdown := s.signClusterShutdown(s.cluster)
		s.awaitOperation(shutdown, clusterstate.OperationShutDown)
		require.Equal(s.t, []string{"w-1"}, s.having(model.SettingStopsBoot))
		s.powerUpAll()
		s.awaitOperation(shutdown, clusterstate.OperationCompleted)
		require.True(s.t, s.until(10*time.Minute, func() bool { return len(s.having(model.SettingStopsBoot)) == 0 }))
	})
}

func TestShutdown_AgainWhileTheAgentIsOff(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.hostAgent()
		first, _ := s.submitShutdown(time.Hour)
		s.timeUntilOff()
		second := s.sign(s.cluster.c, shutdownBody(s.cluster), true, time.Hour)
		require.Regexp(s.t, "the cluster is shut down by "+first, s.planOfOperation(second).Blockers)
		s.powerUpAll()
		s.awaitOperation(first, clusterstate.OperationCompleted)
		require.Empty(s.t, s.planOfOperation(second).Blockers)
	}, withInbox)
}

func TestShutdown_EndsWhenOnlyASkippedMachineReturns(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.awaitFirstSnapshot()
		s.power(false, "cp-1")
		shutdown := s.signClusterShutdown(s.cluster)
		s.awaitOperation(shutdown, clusterstate.OperationShutDown)
		s.power(true, "cp-1")
		s.awaitStep(shutdown, clusterstate.ShutdownReturning)
		s.signBackup()
		s.awaitOperation("op-2", clusterstate.OperationCompleted)
		require.Contains(s.t, display.Text(s.awaitOperation(shutdown, clusterstate.OperationCompleted).Message), "w-1 is not back")
	}, withBackups)
}

func TestShutdown_QueuedOneEndsWhenThePowerReturns(t *testing.T) {
	t.Parallel()
	for cut, want := range map[bool]clusterstate.OperationPhase{true: clusterstate.OperationCancelled, false: clusterstate.OperationShutDown} {
		play(t, 1, 2, func(s *scenario) {
			s.slowInstaller("w-1")
			upgradeTalos(s)
			s.awaitCallTo("install", "w-1")
			name, _ := s.submitShutdown(30 * time.Minute)
			s.awaitOperation(name, clusterstate.OperationPending)
			if cut {
				s.power(false, "cp-1", "w-1", "w-2")
				s.sleep(3 * time.Minute)
				s.power(true, "cp-1", "w-1", "w-2")
			}
			s.awaitOperation(name, want)
			require.Equal(s.t, cut, len(s.calls("shutdown")) == 0)
		}, withInbox)
	}
}

func TestShutdown_AgainForAControlPlaneThatWasPaused(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.awaitFirstSnapshot()
		s.cluster.paused = "cp-1"
		s.awaitOperation(s.signClusterShutdown(s.cluster), clusterstate.OperationShutDown)
		s.cluster.paused = ""
		s.signClusterShutdown(s.cluster)
		s.sleep(time.Hour)
		require.Empty(s.t, s.powered())
	}, withBackups)
}

func TestShutdown_ApplyEndsIfAMachineDoesNotReturn(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.signClusterShutdown(s.cluster)
		s.apply(nil)
		s.powerUp("cp-1", "w-1")
		s.pushLive()
		start := time.Now()
		require.NotEqual(s.t, clusterstate.ResultSuccess, s.apply(nil).Sync.Result)
		require.Less(s.t, time.Since(start), time.Hour)
	}, withoutAgent)
}
