package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

// commitTo replaces the patch of one machine.
func (s *scenario) commitTo(name, patch string) {
	clear(s.fleet.bad)
	s.patchOnly(patch, name)
	s.push("patch for " + name + ": " + patch)
}

func (s *scenario) awaitBrokenBoot(name string) {
	s.t.Helper()
	s.await("the broken config", func(*clusterstate.State) bool { return s.machine(name).Active.Has(model.SettingStopsBoot) })
}

func TestRollback_ThatIsImpossibleLetsAnUpgradedMachineTakeTheFix(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.cluster.paused = "w-1"
		s.push("pause")
		s.sleep(time.Minute)
		s.locked(func() { s.patchByHand(s.machine("w-1"), sysctl("by.hand")) }) // Git cannot render this config.
		s.cluster.paused = ""
		s.cluster.versions = versions{"v1.13.7", "v1.36.2"}
		s.commitTo("w-1", fileWith(model.SettingStopsBoot))
		s.awaitBrokenBoot("w-1")
		s.sleep(time.Minute)
		s.commitTo("w-1", fileWith("valid"))
		s.awaitReady()
		require.Empty(s.t, s.having(model.SettingStopsBoot))
	}, unreported)
}

func TestRollback_ThatCannotRunIsNotAwaited(t *testing.T) {
	t.Parallel()
	for remedy, obstacle := range map[string]func(*scenario){
		"check their power":     func(s *scenario) { s.power(false, "cp-1") },
		"remove spec.mode":      func(s *scenario) { s.cluster.spec = observeSpec },
		"remove the annotation": func(s *scenario) { s.cluster.paused = "prod" },
		"ichor node reboot":     func(*scenario) {},
	} {
		t.Run(remedy, func(t *testing.T) {
			t.Parallel()
			play(t, 1, 1, func(s *scenario) {
				s.commitTo("cp-1", fileWith(model.SettingStopsBoot))
				s.awaitBrokenBoot("cp-1")
				s.cluster.reboots = "manual"
				s.commitTo("cp-1", fileWith("valid"))
				s.sleep(10 * time.Minute)
				obstacle(s)
				s.commitTo("cp-1", fileWith("valid"))
				s.sleep(20 * time.Minute)
				require.Contains(s.t, s.read().Roots()[0].Remedy, remedy)
				require.NotContains(s.t, s.shownRemedies(), "wait for the rollback")
			}, unreported)
		})
	}
}

func TestRollback_OfASignedUpgradeAsksForItsReboot(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.cluster.reboots = "manual"
		s.cluster.versions = versions{"v1.13.7", "v1.36.2"}
		s.commitTo("cp-1", fileWith(model.SettingStopsBoot))
		s.sleep(time.Minute)
		s.signUpgrade(s.cluster, "cp-1", "")
		s.awaitBrokenBoot("cp-1")
		s.commitTo("cp-1", fileWith("valid"))
		s.sleep(20 * time.Minute)
		require.Contains(s.t, s.shownRemedies(), "ichor node reboot cp-1")
		require.NotContains(s.t, s.shownRemedies(), "wait for the rollback")
	}, unreported)
}

func TestRollback_OfAWorkerShowsItsExit(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.commitToWorkers(fileWith(model.SettingStopsBoot))
		s.awaitBrokenBoot("w-1")
		s.cluster.reboots = "manual"
		s.commitToWorkers(fileWith("valid"))
		s.sleep(20 * time.Minute)
		require.Contains(s.t, s.read().Roots()[0].Remedies[0].Steps[0].Line(), "ichor node reboot w-1")
	}, unreported)
}

func TestRollback_AfterASecondCommitNamesBothAndRevertsNeither(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.commitTo("cp-1", fileWith(model.SettingStopsBoot))
		faulty := s.w.git.Tip()
		s.awaitBrokenBoot("cp-1")
		s.pushLive()
		s.requireVerdict(clusterstate.ResultFailure, "RolloutStopped")
		require.Contains(s.t, s.shownRemedies(), "are at fault, of "+s.w.git.Tip()[:12]+", "+faulty[:12])
		require.NotContains(s.t, s.shownRemedies(), "git revert", "the second commit might have added a machine")
	}, unreported)
}

func TestRollback_RevertDoesNotFailDuringItsReboot(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.startWeb(2)
		s.commitTo("w-1", fileWith(model.SettingStopsBoot))
		require.True(s.t, s.until(time.Hour, func() bool { return len(s.calls("reboot")) == 2 }))
		s.power(false, "w-1")
		s.commit("")
		s.sleep(2 * time.Minute)
		require.Equal(s.t, clusterstate.ResultPending, s.read().OutcomeOf(s.w.git.Tip()).Result)
		require.NotContains(s.t, s.shownRemedies(), "revert")
		s.power(true, "w-1")
		s.requireSuccess()
	}, unreported)
}
