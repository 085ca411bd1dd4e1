package soak

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

// startGatedDatabase deploys a database on w-1, whose readiness is what databaseGate reads.
func (s *scenario) startGatedDatabase() *model.Workload {
	db := s.startWorkload(model.Workload{Name: "db", Pinned: "w-1"}, 1)
	s.eachSecond(func() {
		ready, all := db.Ready()
		s.cluster.c.Storage.Objects = map[string]string{"StatefulSet": fmt.Sprintf("{metadata: {name: pg}, status: {ready: %t}}", ready == all)}
	})
	return db
}

// closeGateByHarm commits a change that keeps the database down, and waits for its hold.
func (s *scenario) closeGateByHarm() {
	s.startGatedDatabase()
	s.declare(databaseGate)
	s.requireSuccess()
	s.commitToWorkers(fileWith(model.SettingStopsMounts))
	s.requireRegressed()
}

const skipGatesOfFirstWorker = "ichor node reboot w-1 --skip-gates --cluster prod"

func TestHold_ShowsTheGateThatBlocksItsRevert(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.closeGateByHarm()
		s.commit("")
		s.sleep(2 * time.Minute)
		hold := s.awaitProblem("WorkloadsRegressed", time.Minute)
		require.Regexp(s.t, `w-1 has yet to get the revert of commit \w+: gate db is closed`, hold.Cause)
		require.Equal(s.t, skipGatesOfFirstWorker, hold.Remedies[0].Steps[0].Line())
		require.NotContains(s.t, hold.Remedy, "wait")

		s.sleep(2 * time.Hour)
		require.Equal(s.t, []string{"w-1"}, s.calls("reboot"), "Ichor has bypassed the gate")
		s.typed(skipGatesOfFirstWorker)
		s.requireSuccess()
		require.Empty(s.t, s.hurtMachines())
	}, unreported)
}

func TestHold_WrongFixThatSkipsTheGateGoesNoFurther(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.closeGateByHarm()
		s.commitToWorkers(fileWith("again: 1, " + model.SettingStopsMounts))
		s.sleep(2 * time.Minute)
		hold := s.awaitProblem("WorkloadsRegressed", time.Minute)
		require.True(s.t, hold.Remedies[0].Runs("git", "revert"), hold.Remedy)
		require.Contains(s.t, hold.Remedy, skipGatesOfFirstWorker)

		s.awaitOperation(s.typed(skipGatesOfFirstWorker), clusterstate.OperationCompleted)
		s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
		require.Equal(s.t, []string{"w-1"}, s.having("again"))
	}, unreported)
}

func TestHold_ShowsTheBudgetThatBlocksItsRevert(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.commitToWorkers(fileWith(model.SettingCrashesPods))
		s.requireRegressed()
		s.holdDrain("w-1")
		s.commit("")
		s.sleep(3 * time.Minute)
		require.Regexp(s.t, `w-1 has yet to get the revert of .*budget shop/web`, s.awaitProblem("WorkloadsRegressed", time.Minute).Cause)

		s.sleep(15 * time.Minute)
		const exit = "ichor node reboot w-1 --skip-drain --cluster prod"
		hold := s.awaitProblem("WorkloadsRegressed", time.Minute)
		require.Contains(s.t, hold.Remedy, exit)
		require.NotContains(s.t, hold.Remedy, "wait")
		s.typed(exit)
		s.requireSuccess()
		require.Empty(s.t, s.hurtMachines())
	}, unreported)
}

func TestHold_ShowsThePauseThatBlocksItsRevert(t *testing.T) {
	for _, paused := range []string{"w-1", "prod"} {
		t.Run(paused, func(t *testing.T) {
			tryChange(t, 2, func(s *scenario) {
				s.commitToWorkers(sysctl(model.SettingCrashesPods))
				s.requireRegressed()
				s.cluster.paused = paused
				s.commit("")
				s.sleep(2 * time.Minute)
				hold := s.awaitProblem("WorkloadsRegressed", time.Minute)
				require.Regexp(s.t, `w-1 has yet to get the revert of commit \w+: .* is paused`, hold.Cause)
				require.Equal(s.t, "remove the annotation ichor.maesh.dev/paused", hold.Remedies[0].Steps[0].Text)

				s.cluster.paused = ""
				s.commit("")
				s.requireSuccess()
				require.Empty(s.t, s.hurtMachines())
			}, unreported)
		})
	}
}

func TestHold_RevertIncludesAFailedCorrection(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.commitToWorkers(sysctl(model.SettingCrashesPods))
		harmful := s.w.git.Tip()
		s.requireRegressed()
		s.pushLive()
		s.commitToWorkers(sysctl("again: '1', " + model.SettingCrashesPods))
		correction := s.w.git.Tip()
		require.Contains(s.t, s.requireRegressed(), fmt.Sprintf("'git revert --no-edit -m 1 %.12s %.12s'", correction, harmful))
	}, unreported)
}

func TestHold_AdvisesNoSecondRevert(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.closeGateByHarm()
		s.pushLive()
		s.commit("") // The live change stays, so the config is not the one from before.
		s.sleep(2 * time.Minute)
		hold := s.awaitProblem("WorkloadsRegressed", time.Minute)
		require.NotContains(s.t, hold.Remedy, "revert")
		require.Equal(s.t, skipGatesOfFirstWorker, hold.Remedies[0].Steps[0].Line())
	}, unreported)
}

func TestHold_PrintsNoRevertThatWouldConflictOrEndAPause(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.commitToWorkers(sysctl(model.SettingCrashesPods))
		s.requireRegressed()
		s.changeDuringPause("w-2", sysctl("again: '1', "+model.SettingCrashesPods), s.workerNames()...)
		message := s.requireRegressed()
		require.Contains(s.t, message, "revert the commit")
		require.NotContains(s.t, message, "git revert")
	}, unreported)
}

func TestHold_RevertBehindAGateAndABudgetKeepsBothExits(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.closeGateByHarm()
		s.holdDrain("w-1")
		s.commit("")
		s.sleep(2 * time.Minute)
		first := s.awaitOperation(s.typed(skipGatesOfFirstWorker), clusterstate.OperationPaused)
		const exit = "ichor node reboot w-1 --skip-gates --skip-drain --cluster prod"
		require.Contains(s.t, s.shownRemedies(), exit)

		s.control(s.cluster, first, false, "")
		s.sleep(time.Minute)
		s.typed(exit)
		s.requireSuccess()
		require.Empty(s.t, s.hurtMachines())
	}, unreported)
}
