package soak

import (
	"testing"
	"time"

	"ichor.maesh.dev/internal/testing/model"
	"ichor.maesh.dev/statefile"
)

// pauseKeeping commits the pause of a machine, or its end, and keeps the sysctl that w-1 has.
func (s *scenario) pauseKeeping(paused, setting string) {
	clear(s.fleet.bad)
	s.cluster.paused = paused
	s.patchOnly(sysctl(setting), "w-1")
	s.push("paused: " + paused)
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
				s.requireVerdict(statefile.ResultFailure, "WorkloadsRegressed")
			}, withHiddenFault, unreported)
		})
	}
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
