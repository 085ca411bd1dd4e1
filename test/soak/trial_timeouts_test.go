package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

// These scenarios use the default timeout of ten minutes.

// The pod needs four minutes for its image, and the revert reboots w-1 three minutes before the timeout.
func TestTrial_LateRevertGivesASlowPodAWholeTimeout(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		db := s.startWorkload(model.Workload{Name: "db", Pinned: "w-1", Pull: 4 * time.Minute}, 1)
		s.sleep(5 * time.Minute)
		s.commitToWorkers(fileWith(model.SettingStopsMounts))
		s.awaitProblem("WorkloadsWorse", 20*time.Minute)
		s.sleep(5 * time.Minute)

		s.commit("")
		require.False(t, s.until(20*time.Minute, func() bool { return regressed(s.state(), "w-1") }), "a false alarm")
		s.requireSuccessWith(db)
	}, withPlugins, unreported)
}

func TestTrial_LiveCommitsDoNotPostponeTheReport(t *testing.T) {
	t.Parallel()
	for _, interval := range []time.Duration{time.Minute, 4 * time.Minute} {
		t.Run(interval.String(), func(t *testing.T) {
			play(t, 1, 2, func(s *scenario) {
				s.commitToWorkers(sysctl(model.SettingCrashesPods))
				began := s.awaitHarm()
				for !s.until(interval, func() bool { return regressed(s.state(), "w-1") }) {
					require.Less(t, time.Since(began), 12*time.Minute, "the harm is not reported")
					s.pushLive()
				}
				require.InDelta(t, 11, time.Since(began).Minutes(), 1, "minutes until the report")
				require.Equal(t, []string{"w-1"}, s.hurtMachines())
			}, withPlugins, unreported)
		})
	}
}

// The operation is a newer commit, which must not let the timeout run while the machine is off.
func TestTrial_MachineThatIsOffOnRequestFailsNoCommit(t *testing.T) {
	t.Parallel()
	play(t, 1, 3, func(s *scenario) {
		s.commitToWorkers(sysctl(model.SettingCrashesPods))
		s.awaitProblem("WorkloadsWorse", 20*time.Minute)
		s.awaitOperation(s.signAction("shutdown", "w-1", ""), clusterstate.OperationShutDown)

		require.False(t, s.until(20*time.Minute, func() bool { return regressed(s.state(), "w-1") }), "a false alarm")
		require.Equal(t, []string{"w-1"}, s.having(model.SettingCrashesPods), "the change is still held")
	}, withPlugins, unreported, func(s *scenario) { s.cluster.addRollout("maxUnavailableWorkers: 2") })
}
