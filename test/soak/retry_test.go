package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

// retryAsPrinted runs the retry that the status prints for a machine.
func (s *scenario) retryAsPrinted(machine string) {
	s.t.Helper()
	s.awaitOperation(s.follow("node retry "+machine), clusterstate.OperationCompleted)
}

// rollBackForMissingApprover commits signed kubelet certificates to a cluster that cannot approve them.
func (s *scenario) rollBackForMissingApprover() (installApprover func()) {
	s.locked(func() { s.cluster.c.ApproverDown = true })
	s.commit(signedKubelets)
	return func() { s.locked(func() { s.cluster.c.ApproverDown = false }) }
}

const rolledBackWithRetry = "^RolloutStopped: .* was rolled back: .*no serving certificate.*ichor node retry cp-1"

func TestRetry_ConfigSucceedsOnceItsApproverIsInstalled(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		installApprover := s.rollBackForMissingApprover()
		commit := s.w.git.Tip()
		s.awaitStatus("cp-1", rolledBackWithRetry)

		s.retryAsPrinted("cp-1")
		s.sleep(time.Hour)
		s.awaitStatus("cp-1", rolledBackWithRetry)
		require.Equal(t, []string{"cp-1", "cp-1"}, s.calls("config-try"), "a retry is one attempt")

		installApprover()
		s.sleep(time.Hour)
		require.Len(t, s.calls("config-try"), 2)
		s.retryAsPrinted("cp-1")
		s.awaitReady()
		s.requireSuccess()
		require.Equal(t, clusterstate.ResultSuccess, s.read().OutcomeOf(commit).Result)

		s.sleep(24 * time.Hour)
		require.Equal(t, []string{"cp-1", "cp-1", "cp-1", "w-1"}, s.calls("config-try"))
		require.Empty(t, s.calls("reboot"))
		require.Equal(t, "Healthy", s.problems())
	})
}

func TestRetry_ConfigWithoutAgent(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		installApprover := s.rollBackForMissingApprover()
		s.requireApplied(clusterstate.ResultFailure, "RolloutStopped")
		installApprover()
		s.requireApplied(clusterstate.ResultFailure, "RolloutStopped")
		s.typed("ichor node retry cp-1 --cluster prod")
		s.requireApplied(clusterstate.ResultSuccess, "")
	}, withoutAgent, unreported)
}

// Each stop holds the rollout, so one retry must end them all.
func TestRetry_RolledBackWave(t *testing.T) {
	t.Parallel()
	play(t, 1, 3, func(s *scenario) {
		stopsBoot := func(content string) {
			s.locked(func() { s.machine("w-2").StopsBootWith, s.machine("w-3").StopsBootWith = content, content })
		}
		stopsBoot("valid")
		s.commitToWorkers(fileWith("valid"))
		s.awaitStatus("w-2", "is being rolled back")
		retry := s.signAction("retry", "w-2", "")
		stopsBoot("")
		s.awaitOperation(retry, clusterstate.OperationCompleted)
		s.awaitReady()
		require.Equal(t, 1, s.rebootsOf("w-1"))
		require.Equal(t, []string{"w-1", "w-2", "w-3"}, s.having("valid"))
	}, inWavesOf(2), unreported)
}

func TestRetry_IsRefusedWithNothingToRetry(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		const nothing = "w-1 has no failed drain and no config that was rolled back"
		require.Contains(t, s.blockers("ichor node retry w-1 --cluster prod"), nothing)
		op := s.awaitOperation(s.signAction("retry", "w-1", ""), clusterstate.OperationRefused)
		require.Equal(t, "NothingToDo", op.Refusal)
		require.Contains(t, display.Text(op.Message), nothing)

		release := s.holdDrain("w-1")
		reboot := s.signAction("reboot", "w-1", "")
		s.awaitOperation(reboot, clusterstate.OperationPaused)
		op = s.awaitOperation(s.signAction("retry", "w-1", ""), clusterstate.OperationRefused)
		require.Contains(t, display.Text(op.Message), "ichor operation resume "+reboot)
		release()
		s.sleep(time.Hour)
		require.Equal(t, 1, s.cordonsOf("w-1"), "only a resume repeats the drain of an operation")
		s.typed("ichor operation resume " + reboot + " --pause 1 --cluster prod")
		s.awaitOperation(reboot, clusterstate.OperationCompleted)
	}, unreported)
}

func TestRetry_IsRefusedWhileTheMachineRunsTheFailedConfig(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.commitToWorkers(fileWith(model.SettingStopsBoot))
		s.awaitCallTo("reboot", "w-1")
		s.die("w-1")
		s.await("the stop", func(state *clusterstate.State) bool { return statetest.Alone(state).Rollout.Stopped != diag.None })
		require.NotContains(t, statetest.Message(s.state().Machines["w-1"].Ready), "node retry")
		op := s.awaitOperation(s.signAction("retry", "w-1", ""), clusterstate.OperationRefused)
		require.Contains(t, display.Text(op.Message), "w-1 is not seen to run its previous config")
	}, unreported)
}

func TestRetry_AgentKilled(t *testing.T) {
	t.Parallel()
	t.Run("config", func(t *testing.T) {
		killAtEachEffect(t, "retrying a config that was rolled back", 1, func(s *scenario, arm func()) {
			installApprover := s.rollBackForMissingApprover()
			s.awaitStatus("cp-1", rolledBackWithRetry)
			installApprover()
			arm()
			s.retryAsPrinted("cp-1")
			s.awaitReady()
		})
	})
	for name, change := range drainingChanges {
		t.Run(name, func(t *testing.T) {
			killAtEachEffect(t, "retrying the failed drain of one "+name, 1, func(s *scenario, arm func()) {
				s.locked(func() { s.machine("w-1").Node.BarePod = "default/debug" }) // The drain fails after few calls.
				change(s)
				s.awaitStatus("w-1", "^DrainFailed")
				s.awaitCordons()
				arm()
				s.retryAsPrinted("w-1")
				s.sleep(20 * time.Minute)
				s.awaitStatus("w-1", "^DrainFailed")
				require.Equal(s.t, 2, s.cordonsOf("w-1"), "the retry is neither lost nor used twice")
			})
		})
	}
}

func TestRetry_Histories(t *testing.T) {
	t.Parallel()
	events := []event{{3, (*run).holdVolume}, {2, (*run).pushReboot}, {1, (*run).pushLive}, {2, (*run).signRetry}, {1, (*run).kill}, {6, (*run).idle}}
	for seed := range uint64(10) {
		result := runSeed(t, seed, sharedKeys(t), Options{Small: true, Full: true, events: events})
		if result.Checked["retry"] > 0 && result.Checked["repeated drain"] >= mostFailedDrains {
			return
		}
	}
	t.Fatal("no history retries a drain that has failed three times")
}
