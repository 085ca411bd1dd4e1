package soak

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

func managerFlag(flag string) string {
	return "cluster: {controllerManager: {extraArgs: {" + flag + ": x}}}\n"
}

// rebootStandbyWith commits a flag that needs a reboot, and signs that of one standby. It returns the
// control plane that then has the flag staged, and the one that is spared.
func (s *scenario) rebootStandbyWith(flag string) (staged, spared string) {
	s.t.Helper()
	order := s.leaderLast()
	s.commit(managerFlag(flag) + fileWith("good"))
	s.sleep(2 * time.Minute)
	s.awaitOperation(s.signAction("reboot", order[0], ""), clusterstate.OperationCompleted)
	s.sleep(5 * time.Minute)
	require.Len(s.t, s.having(flag), 2, "a power cut must leave one old controller manager")
	if slices.Contains(s.having(flag), order[1]) {
		return order[1], order[2]
	}
	return order[2], order[1]
}

// rebootSpared signs the reboot of the machine without the fatal flag, and calls arm just before.
func rebootSpared(s *scenario, arm func()) {
	staged, spared := s.rebootStandbyWith(model.FlagStopsManager)
	arm()
	s.signAction("reboot", spared, "")
	for range 15 * 60 {
		s.sleep(time.Second)
		require.Less(s.t, len(s.having(model.FlagStopsManager)), 3)
	}
	require.Contains(s.t, s.calls("reboot"), spared)
	require.Contains(s.t, s.having(model.FlagStopsManager), spared)
	require.NotContains(s.t, s.having(model.FlagStopsManager), staged)
}

func TestHandover_SignedRebootUnstagesTheOtherOldManager(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) { rebootSpared(s, func() {}) }, withElection, manualReboots, unreported)
}

func TestUnstageForManager_AgentKilled(t *testing.T) {
	t.Parallel()
	atEachPoint(t, "unstaging the last old controller manager", 15, func(t *testing.T, point int) (killed bool) {
		play(t, 3, 0, func(s *scenario) {
			first := s.hosts[0].process
			rebootSpared(s, func() { s.locked(func() { killAtEffect(first, point) }) })
			killed = first.isDead()
		}, withElection, manualReboots, unreported)
		return killed
	})
}

func TestHandover_SparedMachineHoldsNoOtherWork(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		staged, spared := s.rebootStandbyWith("harmless")
		s.awaitStatus(spared, "^RebootRequired: .*'ichor node reboot "+staged)
		s.patchOnly(sysctl("vm.swappiness"), "w-1")
		s.push("a setting for the worker")
		s.await("the worker's change", func(*clusterstate.State) bool { return s.machine("w-1").Persistent.Has("vm.swappiness") })

		first := s.signAction("reboot", spared, "")
		second := s.signAction("reboot", staged, "")
		s.awaitOperation(first, clusterstate.OperationCompleted)
		s.awaitOperation(second, clusterstate.OperationCompleted)
		require.True(s.t, s.machine(staged).Active.Has("harmless"))
		require.True(s.t, s.machine(spared).Active.Has("harmless"))
	}, withElection, manualReboots)
}

func TestHandover_PausedMachineWithAStagedManagerIsNoReserve(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.commit(managerFlag(model.FlagStopsManager) + fileWith("good"))
		s.sleep(3 * time.Minute)
		s.cluster.paused = s.having(model.FlagStopsManager)[0]
		s.commit(managerFlag(model.FlagStopsManager))
		s.sleep(20 * time.Minute)
		require.Len(s.t, s.having(model.FlagStopsManager), 2)

		s.cluster.paused = ""
		s.commit("")
		s.awaitReady()
		require.Empty(s.t, s.having(model.FlagStopsManager))
	}, withElection, manualReboots, unreported)
}

func TestHandover_PlanPermitsStagingThePeerAgain(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.apply(nil)
		s.commit(managerFlag("harmless") + fileWith("good"))
		s.apply(nil)
		s.signAction("reboot", "cp-2", "")
		s.apply(nil)
		require.Equal(s.t, []string{"cp-1", "cp-2"}, s.having("harmless"))

		s.signAction("reboot", "cp-3", "")
		s.apply(nil)
		require.False(s.t, s.stopped)
		require.Len(s.t, s.having("harmless"), 3)
	}, withElection, manualReboots, withoutAgent)
}

func TestHandover_SignedUpgradeWaitsForAStagedPeer(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		staged, spared := s.rebootStandbyWith(model.FlagStopsManager)
		s.bump("v1.13.7", "v1.36.2")
		s.sleep(2 * time.Minute)
		paused := s.awaitOperation(s.signUpgrade(s.cluster, spared, ""), clusterstate.OperationPaused)
		require.Contains(s.t, display.Text(paused.Message), "'ichor node reboot "+staged)

		s.control(s.cluster, paused, false, "")
		s.signAction("reboot", staged, "")
		s.sleep(10 * time.Minute)
		require.True(s.t, s.machine(staged).Active.Has(model.FlagStopsManager))
		s.awaitOperation(s.signUpgrade(s.cluster, spared, ""), clusterstate.OperationPaused)
		require.NotContains(s.t, s.having(model.FlagStopsManager), spared)
	}, withElection, manualReboots, unreported)
}

// The last control plane to get the config is not the last to get the version.
func TestHandover_UpgradeOvertakesTheConfig(t *testing.T) {
	t.Parallel()
	for _, flag := range []string{model.FlagStopsManager, "harmless"} {
		t.Run(flag, func(t *testing.T) {
			play(t, 3, 0, func(s *scenario) {
				s.locked(func() { s.machine("cp-2").TakeManagerLease() })
				s.patchOnly(managerFlag(flag)+fileWith("good"), "cp-1", "cp-3")
				s.push("a flag for the standbys")
				s.requireSuccess()

				s.locked(func() { s.machine("cp-1").Etcd.Leader = s.machine("cp-1").Member })
				s.cluster.versions = versions{"v1.13.7", "v1.36.2"}
				s.commit(managerFlag(flag) + fileWith("good"))
				if flag == "harmless" {
					s.requireSuccess()
					return
				}
				s.requireWorkingManager()
				require.NotContains(s.t, s.having(flag), "cp-2")
			}, withElection, unreported)
		})
	}
}

func TestHandover_ConfigArrivesDuringTheDrainOfAnUpgrade(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		patch := managerFlag(model.FlagStopsManager) + fileWith("good")
		s.locked(func() { s.machine("cp-2").TakeManagerLease() })
		s.patchOnly(patch, "cp-1", "cp-3")
		s.push("a flag for the standbys")
		s.requireSuccess()

		s.locked(func() { s.machine("cp-1").Etcd.Leader = s.machine("cp-1").Member })
		release := s.holdDrain("cp-2")
		s.bump("v1.13.7", "v1.36.2")
		s.awaitCordons("cp-2")
		s.commit(patch)
		s.sleep(time.Minute)
		release()
		s.requireWorkingManager()
		require.NotContains(s.t, s.having(model.FlagStopsManager), "cp-2")
	}, withElection, unreported)
}
