package soak

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

// changeDuringPause commits a patch of some machines, with the pause of one or of none.
func (s *scenario) changeDuringPause(paused, patch string, machines ...string) {
	clear(s.fleet.bad)
	s.cluster.paused = paused
	s.patchOnly(patch, machines...)
	s.push("paused: " + paused)
}

// pauseKeeping commits the pause of a machine, or its end, and keeps the sysctl that w-1 has.
func (s *scenario) pauseKeeping(paused, setting string) {
	s.changeDuringPause(paused, sysctl(setting), "w-1")
}

func TestTrial_ChangedMachineIsComparedAfterItsPause(t *testing.T) {
	t.Parallel()
	for name, meanwhile := range map[string]func(*scenario){
		"alone":           func(*scenario) {},
		"with an upgrade": func(s *scenario) { s.bump("v1.13.6", "v1.36.3") },
	} {
		t.Run(name, func(t *testing.T) {
			tryChange(t, 2, func(s *scenario) {
				s.startWorkload(model.Workload{Name: "web", Pinned: "w-1"}, 1)
				s.pauseKeeping("", model.SettingFailsLate)
				s.awaitPassed("w-1")
				s.pauseKeeping("w-1", model.SettingFailsLate)
				s.sleep(30 * time.Second)
				s.showFault()
				s.sleep(10 * time.Minute)
				meanwhile(s)
				s.sleep(15 * time.Minute)

				s.pauseKeeping("", model.SettingFailsLate)
				s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
			}, withHiddenFault, unreported)
		})
	}
}

func TestTrial_LostDeviceIsHeldAgainAfterAPause(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.pauseKeeping("", model.SettingLosesDevice)
		s.requireRegressed()
		s.pauseKeeping("w-1", model.SettingLosesDevice)
		s.sleep(25 * time.Minute)

		s.pauseKeeping("", model.SettingLosesDevice)
		require.Contains(s.t, s.requireRegressed(), "example.com/gpu")
	}, unreported)
}

// pauseAfterHarmlessChange pauses w-1 before the check of its change has ended.
func (s *scenario) pauseAfterHarmlessChange(machines ...string) {
	s.patchOnly(sysctl(swappiness), machines...)
	s.push("a sysctl")
	s.awaitPassed(machines...)
	s.changeDuringPause("w-1", sysctl(swappiness), machines...)
}

func TestTrial_PauseEndsTheCheckOfTheOtherMachines(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		web := s.startWorkload(model.Workload{Name: "web", Pinned: "w-2"}, 1)
		s.pauseAfterHarmlessChange("w-1", "w-2")
		s.sleep(3 * time.Hour)
		s.locked(func() { web.FailWhere(func(int, *model.Machine, time.Duration) bool { return true }) })
		s.sleep(25 * time.Minute)

		s.changeDuringPause("", sysctl(swappiness), "w-1", "w-2")
		s.requireSuccess()
	}, unreported)
}

func TestTrial_CordonDuringAPauseExcusesNoLaterChange(t *testing.T) {
	tryChange(t, 4, func(s *scenario) {
		s.startWeb(4)
		s.pauseAfterHarmlessChange("w-1")
		s.sleep(10 * time.Minute)
		s.setCordon("w-1", true, "")
		s.sleep(time.Hour)

		s.changeDuringPause("w-1", fileWith(model.SettingNoRoom), "w-2", "w-3", "w-4")
		s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
	}, unreported, func(s *scenario) { s.cluster.addRollout("maxUnavailableWorkers: 2") })
}

// The check of w-1 ends although w-2 is paused, so an application that breaks hours later is not blamed on it.
func TestTrial_PauseOfAnUnchangedMachineDoesNotProlongTheCheck(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		web := s.startWorkload(model.Workload{Name: "web", Pinned: "w-1"}, 1)
		s.cluster.versions = versions{"v1.13.6", "v1.36.3"}
		s.pauseKeeping("w-2", swappiness)
		s.sleep(2 * time.Hour)
		s.locked(func() { web.FailWhere(func(int, *model.Machine, time.Duration) bool { return true }) })
		s.sleep(30 * time.Minute)

		s.pauseKeeping("", swappiness)
		s.requireSuccess()
	}, unreported)
}

// The change may be why the machine is down, so only a user can let it continue.
func TestTrial_DeadMachineNeedsAPauseAndOneAccept(t *testing.T) {
	tryChange(t, 3, func(s *scenario) {
		s.startWeb(3)
		s.changeDuringPause("", sysctl(swappiness), s.workerNames()...)
		s.awaitStatus("w-1", "is trying a new config")
		s.power(false, "w-1")
		s.changeDuringPause("w-1", sysctl(swappiness), s.workerNames()...)
		s.sleep(15 * time.Minute)
		require.Empty(s.t, slices.DeleteFunc(s.having(swappiness), func(name string) bool { return name == "w-1" }))

		held := valueToAccept(s.shownRemedies())
		require.NotEmpty(s.t, held, s.problems())
		s.acceptHold(s.cluster, held)
		s.sleep(10 * time.Minute)
		require.Subset(s.t, s.having(swappiness), []string{"w-2", "w-3"})
	}, unreported, func(s *scenario) { s.cluster.addRollout("maxUnavailableWorkers: 2") })
}

func TestTrial_PauseOfTheHarmedMachineEndsNoHold(t *testing.T) {
	tryChange(t, 3, func(s *scenario) {
		s.changeDuringPause("", sysctl(model.SettingLosesDriver), s.workerNames()...)
		s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")

		s.changeDuringPause("w-1", sysctl(model.SettingLosesDriver), s.workerNames()...)
		s.sleep(trialRest)
		require.Equal(s.t, []string{"w-1"}, s.hurtMachines())
		s.requireRegressed()

		s.commit("")
		s.sleep(20 * time.Minute)
		require.Equal(s.t, []string{"w-1"}, s.hurtMachines(), "a paused machine gets no revert")

		s.changeDuringPause("", "")
		s.awaitReady()
		s.requireSuccess()
		require.Empty(s.t, s.hurtMachines())
	})
}
