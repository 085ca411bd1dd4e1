package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/model"
)

func TestTrial_AcceptWorksOnce(t *testing.T) {
	tryChange(t, 3, func(s *scenario) {
		s.commitToWorkers(sysctl(model.SettingCrashesPods))
		harmful := valueToAccept(s.requireRegressed())
		s.acceptHold(s.cluster, harmful)
		s.sleep(time.Minute)
		require.Contains(s.t, s.requireRegressed(), "'git revert --no-edit -m 1 "+harmful+"'")
		s.unrelatedCommits(1)
		require.Equal(s.t, []string{"w-1", "w-2"}, s.hurtMachines())
		require.Empty(s.t, s.calls("reboot"))
		s.commit("")
		s.requireVerdict(clusterstate.ResultSuccess, "")
		require.Empty(s.t, s.hurtMachines())
	}, unreported)
}

// harmOnlyFirstWorker pushes a setting for all workers, which only w-1 loses its devices to.
func (s *scenario) harmOnlyFirstWorker() (commit string) {
	s.locked(func() { s.machine("w-1").HurtsWith = "vm.swappiness" })
	s.commitToWorkers(sysctl("vm.swappiness"))
	return s.w.git.Tip()
}

func TestTrial_OutcomeNamesTheAcceptedLoss(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		held := s.harmOnlyFirstWorker()
		s.acceptDamage(s.cluster, valueToAccept(s.requireRegressed()))
		s.sleep(20 * time.Second)
		s.pushLive() // A bot's commit replaces the one that accepts, before that has an outcome.
		require.Regexp(s.t, "^accepted after commit "+held[:12]+": .*w-1", s.requireVerdict(clusterstate.ResultSuccess, ""))
		require.Equal(s.t, []string{"w-1", "w-2"}, s.having("vm.swappiness"))
		require.Empty(s.t, s.calls("reboot"))

		s.sleep(24 * time.Hour)
		require.Empty(s.t, s.read().Problems)
		s.pushLive()
		require.Empty(s.t, s.requireVerdict(clusterstate.ResultSuccess, ""), "a later outcome repeats the loss")
	}, unreported)
}

func TestTrial_AcceptWithoutAnAgent(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		held := s.harmOnlyFirstWorker()
		s.requireApplied(clusterstate.ResultFailure, "WorkloadsRegressed")
		status := s.read()
		require.Contains(s.t, status.Problems[0].Remedy, "'git revert --no-edit -m 1 "+held[:12]+"'")
		s.acceptDamage(s.cluster, valueToAccept(status.Sync.Message))
		s.requireApplied(clusterstate.ResultSuccess, "")
		require.Contains(s.t, s.read().Sync.Message, "accepted after commit "+held[:12])
		require.Equal(s.t, []string{"w-1", "w-2"}, s.having("vm.swappiness"))
		require.Empty(s.t, s.calls("reboot"))
	}, withoutAgent, unreported)
}

func TestTrial_StaleAcceptDoesNothing(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		earlier := s.w.git.Tip()
		s.commitToWorkers(sysctl(model.SettingCrashesPods))
		s.requireRegressed()
		s.acceptHold(s.cluster, earlier)
		require.Contains(s.t, s.requireRegressed(), "workloads.accept does not cover this hold")
		require.Equal(s.t, []string{"w-1"}, s.hurtMachines())
	}, unreported)
}

func TestTrial_AcceptSurvivesARestart(t *testing.T) {
	t.Parallel()
	for _, delay := range []time.Duration{0, 10 * time.Second, 35 * time.Second, 2 * time.Minute} {
		t.Run(delay.String(), func(t *testing.T) {
			tryChange(t, 2, func(s *scenario) {
				s.harmOnlyFirstWorker()
				s.acceptDamage(s.cluster, valueToAccept(s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")))
				s.sleep(delay)
				s.restartAgent()
				require.Contains(s.t, s.requireVerdict(clusterstate.ResultSuccess, ""), "accepted after commit")
			}, unreported)
		})
	}
}

// A later commit harms w-2 while an earlier one is held on w-1.
func TestTrial_AcceptCoversNoLaterCommit(t *testing.T) {
	t.Parallel()
	for name, wait := range map[string]func(*scenario){
		"in the same push": func(*scenario) {},
		"during its try":   func(s *scenario) { s.awaitCallTo("config-try", "w-2") },
		"during its hold":  func(s *scenario) { s.sleep(10 * time.Minute) },
	} {
		t.Run(name, func(t *testing.T) {
			tryChange(t, 3, func(s *scenario) {
				s.locked(func() { s.machine("w-1").HurtsWith = swappiness })
				s.patchOnly(sysctl(swappiness), "w-1")
				s.push("a setting for w-1")
				earlier := valueToAccept(s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed"))
				s.patchSecondWorker(sysctl(model.SettingCrashesPods))
				wait(s)
				s.acceptHold(s.cluster, earlier)
				later := valueToAccept(s.requireRegressed())
				require.NotEqual(s.t, earlier, later)

				s.acceptDamage(s.cluster, later)
				outcome := s.requireVerdict(clusterstate.ResultSuccess, "")
				require.Regexp(s.t, "w-1.*w-2", outcome)
			}, unreported)
		})
	}
}

func TestTrial_RevertEndsAnAcceptedLoss(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.commitToWorkers(sysctl(model.SettingCrashesPods))
		s.acceptHold(s.cluster, valueToAccept(s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")))
		s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
		s.commit("")
		require.Empty(s.t, s.requireVerdict(clusterstate.ResultSuccess, ""))
	}, unreported)
}

func TestTrial_AcceptIsNotStarvedByABot(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.harmOnlyFirstWorker()
		held := valueToAccept(s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed"))
		s.pushLive()
		s.sleep(30 * time.Second)
		s.acceptDamage(s.cluster, held)
		for range 6 {
			s.sleep(time.Minute)
			s.pushLive()
		}
		require.Nil(s.t, s.read().Sync.Held)
		require.Contains(s.t, s.requireVerdict(clusterstate.ResultSuccess, ""), "accepted after commit")
	}, unreported)
}

// The later commit is still settling when the accept arrives, and its pods fail just before that ends.
func TestTrial_AcceptCoversNoLateFault(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.startWeb(4)
		s.locked(func() {
			s.cluster.c.LateAfter = 4 * time.Minute
			s.machine("w-1").HurtsWith = swappiness
		})
		s.patchOnly(sysctl(swappiness), "w-1")
		s.push("a setting for w-1")
		earlier := valueToAccept(s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed"))
		s.patchSecondWorker(sysctl(model.SettingFailsLate))
		s.awaitCallTo("config-try", "w-2")
		s.acceptDamage(s.cluster, earlier)
		s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
	}, unreported, withPlugins, func(s *scenario) { s.cluster.addRollout("workloads: {settle: 4m}") })
}

func (s *scenario) patchSecondWorker(patch string) {
	const file = "clusters/prod/machines/w-2.yaml"
	s.fleet.bad[file] = s.fleet.files()[file] + "  patches: [{file: ../later.yaml}]\n"
	s.fleet.bad["clusters/prod/later.yaml"] = patch
	s.push("a setting for w-2")
}

func TestTrial_RevertLeavesARotationAlone(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.commitToWorkers(sysctl(model.SettingCrashesPods))
		harmful := valueToAccept(s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed"))
		s.awaitOperation(s.signRotation(s.cluster, secretbundle.AuthorityTalos), clusterstate.OperationCompleted)
		s.cluster.rotations.pending = false
		s.cluster.rotations.finished++
		s.push("the end of the rotation")
		s.sleep(3 * time.Minute)
		s.acceptHold(s.cluster, harmful)
		s.sleep(time.Minute)
		require.Contains(s.t, s.requireRegressed(), "'git revert --no-edit -m 1 "+harmful+"'")
	}, unreported, withBackups)
}
