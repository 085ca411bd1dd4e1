package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

// The tests in this file check which machines count as awaiting a held change.

// holdAfterFailedInstall lets the installs on w-2 fail, until a late fault of the upgrade on w-1 is held.
func (s *scenario) holdAfterFailedInstall() {
	s.t.Helper()
	s.startWeb(2)
	s.startWorkload(model.Workload{Name: "pinned", Pinned: "w-1"}, 1)
	var repair func()
	s.locked(func() {
		repair = s.machine("w-2").Inject(model.Fault{Method: "Install", Kind: model.Fail, Text: "busy"})
	})
	s.hurtingUpgrade(model.SettingFailsLate)
	s.awaitCluster("^InstallFailed")
	s.showFault()
	s.awaitCluster("^WorkloadsRegressed")
	s.locked(repair)
}

func TestTrial_FailedInstallLeavesTheMachineProtected(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.holdAfterFailedInstall()
		s.locked(func() { s.cluster.c.HurtingImages["v1.13.8"] = model.SettingFailsLate })
		s.bump("v1.13.8", "v1.36.2")
		s.sleep(4 * trialRest)
		require.Equal(s.t, []string{"cp-1", "w-1"}, s.hurtMachines())
		s.bump("v1.13.9", "v1.36.2")
		s.awaitUpgraded()
	}, withHiddenFault, unreported)
}

func TestTrial_SignedRetryOfAFailedInstallIsHeld(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.holdAfterFailedInstall()
		s.signUpgrade(s.cluster, "w-2", "")
		s.sleep(trialRest)
		require.Equal(s.t, []string{"cp-1", "w-1"}, s.hurtMachines())
	}, withHiddenFault, unreported)
}

func TestTrial_SignedUpgradeWithoutARequestIsHeld(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.hurtingUpgrade(model.SettingLosesDevice)
		s.requireApplied(clusterstate.ResultPending, "UpgradePending")
		s.editState(func(state *clusterstate.State) { // As for machines that were adopted behind Git.
			for _, m := range state.Machines {
				m.Upgrade = nil
			}
		})
		for _, name := range []string{"cp-1", "w-1"} {
			s.signUpgrade(s.cluster, name, "")
			s.requireApplied(clusterstate.ResultFailure, "WorkloadsRegressed")
		}
		require.Equal(s.t, []string{"cp-1"}, s.hurtMachines())
	}, withoutAgent, manualReboots)
}

func TestTrial_UnsurveyedHoldProtectsAnUnreachableMachine(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.commitToWorkers(sysctl(model.SettingLosesDevice))
		s.requireApplied(clusterstate.ResultFailure, "WorkloadsRegressed")
		s.editState(func(state *clusterstate.State) {
			state.Trial.Sent = []clusterstate.SentCommit{{Commit: state.Trial.Commit, Unsurveyed: true}}
		})
		s.power(false, "w-2")
		s.apply(nil)
		s.power(true, "w-2")
		s.sleep(5 * time.Minute)
		s.pushLive()
		s.requireApplied(clusterstate.ResultFailure, "WorkloadsRegressed")
		require.Equal(s.t, []string{"w-1"}, s.hurtMachines())

		s.commitToWorkers(sysctl("vm.swappiness"))
		s.requireApplied(clusterstate.ResultSuccess, "")
	}, withoutAgent)
}

func TestTrial_RefusedKubeletIsNotRetriedDuringAHold(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.startWeb(2)
		var repair func()
		s.locked(func() {
			repair = s.machine("w-2").Inject(model.Fault{Method: "ApplyConfiguration", Kind: model.Fail, Text: "busy"})
		})
		s.hurtingKubelet(model.SettingFailsLate)
		s.awaitCluster("^UpgradeStopped")
		s.showFault()
		s.awaitCluster("^WorkloadsRegressed")
		s.locked(repair)
		s.pushLive()
		s.sleep(3 * trialRest)
		require.Equal(s.t, []string{"cp-1", "w-1"}, s.hurtMachines())
		s.bump("v1.13.6", "v1.36.4")
		s.awaitUpgraded()
	}, withHiddenFault, unreported)
}
