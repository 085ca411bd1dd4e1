package soak

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

// The tests in this file combine the workload check with other features.

func TestFeature_SinglePassesFinishAPull(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.startWeb(2)
		s.commitToWorkers(mirrorPatch("https://mirror.example.com"))
		s.w.foreground = func(ctx context.Context, p *process) { _, _ = p.agent.Once(ctx) }
		for range 12 {
			<-s.hosts[0].start().done
			s.sleep(time.Minute)
		}
		require.Equal(s.t, "Ready", readout.Of(s.state().Ready).Reason, statetest.Message(s.state().Ready))
	}, withoutAgent)
}

func TestFeature_RevertAfterARotation(t *testing.T) {
	tryChange(t, 1, func(s *scenario) {
		s.commitToWorkers(sysctl(model.SettingLosesDevice))
		s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
		s.awaitOperation(s.signRotation(s.cluster, secretbundle.AuthorityKubernetes), clusterstate.OperationCompleted)
		s.locked(func() { s.machine("w-1").HurtsWith = "version" }) // The fault outlasts its revert.
		s.commit("")
		s.requireVerdict(clusterstate.ResultSuccess, "")
	}, unreported)
}

func TestFeature_ApplyCoversACorrection(t *testing.T) {
	t.Parallel()
	for harm, commit := range map[string]func(*scenario){
		"kubelet": func(s *scenario) { s.hurtingKubelet(model.SettingLosesDevice) },
	} {
		t.Run(harm, func(t *testing.T) {
			tryChange(t, 2, func(s *scenario) {
				s.requireApplied(clusterstate.ResultSuccess, "")
				commit(s)
				s.requireApplied(clusterstate.ResultFailure, "WorkloadsRegressed")
				s.cluster.versions = versions{"v1.13.8", "v1.36.4"}
				s.commit(fileWith("valid"))
				s.requireApplied(clusterstate.ResultSuccess, "")
				require.False(s.t, s.stopped)
			}, withoutAgent)
		})
	}
}

func TestFeature_ApplyWithConfigFirst(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		s.commit(apiServerFlag(model.FlagRemovedIn136))
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.bump("v1.13.6", "v1.36.2")
		s.requireApplied(clusterstate.ResultFailure, "UpgradeStopped")
		s.cluster.versions = versions{"v1.13.7", "v1.36.2"}
		s.commit(fileWith("valid"))
		s.requireApplied(clusterstate.ResultSuccess, "") // The forecast cannot foresee that the config repairs the step.
		require.False(s.t, s.stopped)
		require.Len(s.t, s.calls("install"), 4)
	}, startingAt("v1.13.6", "v1.35.2"), withElection, withoutAgent)
}

func TestFeature_RollbackOfACorrection(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		web := s.startWeb(2)
		s.commitToWorkers(sysctl(model.SettingRejectsPods))
		s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
		s.commitToWorkers("machine: {kubelet: {extraArgs: {" + model.FlagStopsKubelet + ": '1'}}}")
		s.awaitStatus("w-1", "^RolloutStopped")
		s.sleep(trialRest)
		s.commitToWorkers(sysctl(model.SettingRejectsPods))
		s.sleep(2 * trialRest)
		require.Equal(s.t, []string{"w-1"}, s.hurtMachines())
		s.commit("")
		s.requireSuccessWith(web)
	}, unreported)
}

func TestFeature_CorrectionIsNotNotifiedAsFailed(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.commitToWorkers(sysctl(model.SettingLosesDevice))
		s.requireRegressed()
		s.notices(0)
		s.commitToWorkers(sysctl("vm.swappiness"))
		s.requireVerdict(clusterstate.ResultSuccess, "")
		_, text := s.notices(0)
		require.NotContains(s.t, text, s.w.git.Tip()[:12]+" failed")
	})
}

func TestFeature_RetriedTaintIsChecked(t *testing.T) {
	tryChange(t, 3, func(s *scenario) {
		s.startWorkload(model.Workload{Name: "web", Pinned: "w-2"}, 3)
		var repairs []func()
		s.locked(func() {
			for _, name := range s.workerNames() {
				repairs = append(repairs, s.machine(name).Inject(model.Fault{Method: "UpdateNode", Kind: model.Fail, Text: "a webhook is down"}))
			}
		})
		s.taintNoExecute("w-1", "w-2")
		s.sleep(trialRest)
		s.locked(func() {
			for _, repair := range repairs {
				repair()
			}
		})
		s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
	}, unreported)
}

func TestTrial_RemedyOfAFailedDrainNamesTheHold(t *testing.T) {
	playHold(t, 1, 2, func(s *scenario) {
		pinned := s.startWorkload(model.Workload{Name: "pinned", Pinned: "w-1"}, 1)
		s.holdDrain("w-2")
		s.bump("v1.13.7", "v1.36.2")
		s.awaitCordons("w-2")
		s.eachSecond(func() { pinned.FailWhere(func(int, *model.Machine, time.Duration) bool { return true }) })
		s.awaitStatus("w-2", `'ichor node upgrade w-2 --skip-drain --cluster prod' \(once the workloads have recovered\)`)
	}, withPlugins)
}

func TestFeature_TwoGlimpsesAreNoLastingFailure(t *testing.T) {
	tryChange(t, 1, func(s *scenario) {
		s.hurtingUpgrade(model.SettingLosesDevice)
		s.await("a finding", func(state *clusterstate.State) bool {
			return state.Trial != nil && state.Trial.Phase == clusterstate.TrialWatching && len(state.Trial.Findings) > 0
		})
		s.locked(func() { s.keepAway(s.hosts[0].process, true) })
		s.sleep(20 * time.Minute)
		before := s.state().Writer
		s.await("the next agent", func(state *clusterstate.State) bool { return state.Writer != before })
		s.sleep(time.Minute)
		require.Equal(s.t, clusterstate.ResultPending, s.read().Sync.Result)
		s.sleep(2 * time.Minute)
		require.Equal(s.t, clusterstate.ResultFailure, s.read().Sync.Result)
	})
}
