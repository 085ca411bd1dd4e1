package soak

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

// The tests in this file combine the prediction of stranded pods with other features.

const tierWithReboot = "machine: {nodeLabels: {tier: web}, files: [{path: /var/f, op: create, permissions: 0o644, content: web}]}"

func (s *scenario) moveTierTo(name string) {
	clear(s.fleet.bad)
	s.patchOnly(tierWithReboot, name)
	s.push("only " + name + " has the label")
}

// startTierOn starts a workload that only one machine accepts.
func (s *scenario) startTierOn(name string) *model.Workload {
	s.moveTierTo(name)
	s.requireVerdict(clusterstate.ResultSuccess, "")
	return s.startWorkload(model.Workload{Name: "web", Selector: "tier=web"}, 2)
}

func (s *scenario) startInPool() *model.Workload {
	return s.startWorkload(model.Workload{Name: "web", Selector: "pool=apps"}, 2)
}

// holdMistypedLabel returns a workload for which the newest commit has failed.
func (s *scenario) holdMistypedLabel() *model.Workload {
	web := s.startInPool()
	s.mislabelWorkers(s.cluster)
	s.requireVerdict(clusterstate.ResultFailure, "WouldStrandWorkloads")
	return web
}

func (s *scenario) requireReadyPod(w *model.Workload) {
	s.t.Helper()
	var ready int
	s.locked(func() { ready, _ = w.Ready() })
	require.NotZero(s.t, ready, "no pod is ready: %s", statetest.Message(s.state().Ready))
}

func TestStranding_LabelMovesDuringAnUpgrade(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		web := s.startTierOn("w-1")
		s.cluster.versions = versions{"v1.13.7", "v1.36.2"}
		s.moveTierTo("w-2")
		s.requireSuccessWith(web)
	})
}

func TestStranding_LabelMovesToTheAgentsMachine(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		web := s.startTierOn("w-1")
		s.moveTierTo(s.hostAgent())
		s.requireSuccessWith(web)
	}, onTrial, func(s *scenario) { s.cluster.dedicated = false })
}

func TestStranding_LabelMovesWithManualReboots(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		web := s.startTierOn("w-1")
		manualReboots(s)
		s.moveTierTo("w-2")
		s.sleep(trialRest)
		require.Equal(s.t, clusterstate.ResultPending, s.read().Sync.Result, s.read().Sync.Message)
		s.awaitOperation(s.signAction("reboot", "w-2", ""), clusterstate.OperationCompleted)
		s.awaitOperation(s.signAction("reboot", "w-1", ""), clusterstate.OperationCompleted)
		s.requireSuccessWith(web)
	})
}

func TestStranding_LabelMovesInAWave(t *testing.T) {
	tryChange(t, 3, func(s *scenario) {
		web := s.startTierOn("w-1")
		s.moveTierTo("w-2")
		s.requireSuccessWith(web)
	}, inWavesOf(2))
}

func TestStranding_MistypedLabelWithAnUpgrade(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		web := s.startInPool()
		s.cluster.poolKey = "pol"
		s.bump("v1.13.7", "v1.36.2")
		s.requireStranding(web)
	}, withPools)
}

func TestStranding_MistypedLabelWithAnImage(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		web := s.startInPool()
		s.cluster.poolKey = "pol"
		s.pushImage()
		s.until(45*time.Minute, func() bool { return s.read().Sync.Result == clusterstate.ResultFailure })
		s.requireReadyPod(web)
	}, withPools)
}

func TestStranding_LabelLostInACorrection(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		web := s.startTierOn("w-1")
		s.fleet.bad["clusters/prod/pool.yaml"] = strings.Replace(tierWithReboot, "{", "{sysctls: {"+model.SettingLosesDevice+": '1'}, ", 1)
		s.push("w-1 loses a device")
		s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
		s.requireReadyPod(web)
		s.commit("")
		s.sleep(2 * trialRest)
		s.requireReadyPod(web)
	}, unreported)
}

func TestStranding_LabelLostAfterAHarmlessSync(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		web := s.startTierOn("cp-1")
		s.fleet.bad["clusters/prod/controlplane.yaml"] = coreDNS("v2")
		s.push("another CoreDNS")
		s.await("the sync", func(state *clusterstate.State) bool {
			return state.Trial != nil && state.Trial.Sync == clusterstate.SyncEnded
		})
		s.fleet.bad["clusters/prod/pool.yaml"] = fileWith("valid")
		s.push("cp-1 loses the label")
		s.sleep(2 * trialRest)
		s.requireReadyPod(web)
	}, onTrial, func(s *scenario) { s.cluster.dedicated = false })
}

func TestStranding_RetriedTaint(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		web := s.startWeb(2)
		var repair func()
		s.locked(func() {
			repair = s.machine("w-1").Inject(model.Fault{Method: "UpdateNode", Kind: model.Fail, Text: "a webhook is down"})
		})
		s.taintNoExecute("w-1")
		s.sleep(time.Minute)
		s.taintNoExecute("w-2")
		s.sleep(time.Minute)
		s.locked(repair)
		s.sleep(2 * trialRest)
		s.requireReadyPod(web)
	}, unreported)
}

func TestStranding_CorrectionIsNotFailed(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		web := s.startTierOn("w-1")
		s.commit("")
		s.requireVerdict(clusterstate.ResultFailure, "WouldStrandWorkloads")
		s.notices(time.Minute)
		s.moveTierTo("w-2")
		s.requireSuccessWith(web)
		_, text := s.notices(0)
		require.NotContains(s.t, text, s.w.git.Tip()[:12]+" failed")
	})
}

func TestStranding_RevertAfterARestart(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		web := s.holdMistypedLabel()
		s.restartAgent()
		s.requireStranding(web)
		s.notices(0)
		s.cluster.harmful = harmful{}
		s.push("the revert")
		s.requireSuccessWith(web)
		_, text := s.notices(0)
		require.NotContains(s.t, text, s.w.git.Tip()[:12]+" failed")
	}, withPools)
}

func TestStranding_SignedReboot(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		web := s.holdMistypedLabel()
		s.awaitOperation(s.signAction("reboot", "w-2", ""), clusterstate.OperationCompleted)
		s.requireStranding(web)
	}, withPools)
}

func TestStranding_TalosAPIOfOneMachineIsDown(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		web := s.startWeb(2)
		s.taintNoExecute("w-1", "w-2")
		s.requireVerdict(clusterstate.ResultFailure, "WouldStrandWorkloads")
		s.locked(func() { s.hosts[0].link(s.machine("w-2").IP).mode = "refused" })
		s.sleep(2 * time.Minute)
		s.locked(func() { s.hosts[0].link(s.machine("w-2").IP).mode = "" })
		s.requireStranding(web)
	}, unreported)
}

func TestStranding_Apply(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.moveTierTo("w-1")
		s.requireApplied(clusterstate.ResultSuccess, "")
		web := s.startWorkload(model.Workload{Name: "web", Selector: "tier=web"}, 2)
		s.commit("")
		s.requireApplied(clusterstate.ResultFailure, "WouldStrandWorkloads")
		require.Contains(s.t, s.hosts[0].process.plans["prod"].text, "fails with WouldStrandWorkloads")
		s.moveTierTo("w-2")
		s.requireApplied(clusterstate.ResultSuccess, "")
		require.NotContains(s.t, s.hosts[0].process.plans["prod"].text, "fails with WouldStrandWorkloads")
		require.False(s.t, s.stopped)
		s.requireReadyPod(web)
	}, withoutAgent)
}

func TestStranding_SignedUpgradePauses(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.startInPool()
		s.cluster.versions = versions{"v1.13.7", "v1.36.2"}
		s.mislabelWorkers(s.cluster)
		s.requireVerdict(clusterstate.ResultFailure, "WouldStrandWorkloads")
		s.signUpgrade(s.cluster, "w-1", "")
		s.sleep(2 * trialRest)
		op := s.state().Operations[0]
		require.Equal(s.t, clusterstate.OperationPaused, op.Phase, display.Text(op.Message))
		require.Contains(s.t, display.Text(op.Message), "--skip-gates")
	}, withPools)
}

// A workload may be down only briefly, so its readiness does not release the change.
func TestStranding_WorkloadThatIsDown(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		broken := s.startWorkload(model.Workload{Name: "broken", Selector: "pool=apps", Fails: true}, 2)
		s.mislabelWorkers(s.cluster)
		s.requireStranding(broken)
	}, withPools)
}

func TestStranding_RestrictedLabelWithAReboot(t *testing.T) {
	const key = "node-role.kubernetes.io/pool"
	t.Parallel()
	for _, when := range []string{"now", "freeze"} {
		t.Run(when, func(t *testing.T) {
			tryChange(t, 2, func(s *scenario) {
				web := s.startWorkload(model.Workload{Name: "web", Selector: key + "=apps"}, 2)
				if when == "freeze" {
					s.freezeFor(5 * time.Minute)
				}
				s.mislabelWorkers(s.cluster)
				s.sleep(trialRest)
				s.requireStranding(web)
			}, unreported, func(s *scenario) { s.cluster.poolKey = key })
		})
	}
}

func TestStranding_LastNodeGetsNoSchedule(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		web := s.startWeb(1)
		const file = "clusters/prod/machines/w-2.yaml"
		s.fleet.bad[file] = s.fleet.files()[file] + "  taints: ['dedicated=db:NoSchedule']\n"
		s.taintNoExecute("w-1")
		s.sleep(2 * trialRest)
		s.requireReadyPod(web)
	}, unreported)
}

func TestStranding_LabelMovesToANewMachine(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		web := s.startTierOn("w-1")
		s.want(s.cluster, "w-3", schema.RoleWorker, true)
		s.power(false, "w-3")
		s.moveTierTo("w-3")
		s.sleep(trialRest)
		s.power(true, "w-3")
		s.requireSuccessWith(web)
	}, unreported, inWavesOf(2))
}

func TestStranding_CorrectionMovesTheLabel(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		web := s.startTierOn("w-1")
		s.fleet.bad["clusters/prod/pool.yaml"] = strings.Replace(tierWithReboot, "{", "{sysctls: {"+model.SettingLosesDevice+": '1'}, ", 1)
		s.push("w-1 loses a device")
		s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
		s.moveTierTo("w-2")
		s.requireSuccessWith(web)
		require.Equal(s.t, []string{"w-1", "w-2", "w-1"}, s.calls("reboot"), "w-2 gains the label before w-1 loses it")
	}, unreported)
}
