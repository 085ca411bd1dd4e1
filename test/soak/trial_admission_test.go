package soak

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

// The tests in this file check whom a hold protects, and that a commit which removes the cause gets through.

const controlPlanePatch = "clusters/prod/controlplane.yaml"

// An older commit makes the API refuse new pods. That shows only when a harmless commit drains a worker.
func TestTrial_RevertOnAnotherRolePassesTheHold(t *testing.T) {
	t.Parallel()
	for _, controlPlanes := range []int{1, 3} {
		t.Run(fmt.Sprint(controlPlanes), func(t *testing.T) {
			t.Parallel()
			play(t, controlPlanes, 2, func(s *scenario) {
				web := s.startWeb(2)
				s.commit(apiServerFlag(model.FlagRefusesPods))
				s.requireVerdict(clusterstate.ResultSuccess, "")
				s.patchOnly(fileWith("valid"), s.workerNames()...)
				s.push("a file for the workers")
				message := s.requireRegressed()
				require.Contains(t, message, model.Refusal)
				require.Contains(t, message, "if an older commit keeps new pods from starting")
				require.Equal(t, []string{"w-1"}, s.having("valid"))

				delete(s.fleet.bad, controlPlanePatch)
				s.push("the revert of the first commit")
				s.requireSuccessWith(web)
				require.Equal(t, []string{"w-1", "w-2"}, s.having("valid"))
			}, onTrial, unreported)
		})
	}
}

// The cause is on control planes that still await the held change, so a user must let the repair through.
func TestTrial_RevertOfBothCommitsReachesWaitingMachines(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		web := s.startWeb(3)
		s.commit(apiServerFlag(model.FlagRefusesPods))
		s.requireVerdict(clusterstate.ResultSuccess, "")
		s.fleet.bad["clusters/prod/all.yaml"] = fileWith("valid")
		s.push("a file")
		s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
		s.commit("")
		s.acceptHold(s.cluster, valueToAccept(s.requireRegressed()))
		s.requireSuccessWith(web)
	}, onTrial, unreported, func(s *scenario) { s.cluster.dedicated = false })
}

func TestTrial_CauseNamesTheHeldCommit(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.commitToWorkers(sysctl(model.SettingCrashesPods))
		held := s.w.git.Tip()
		s.requireRegressed()
		s.pushLive()
		require.Contains(t, s.requireRegressed(), "commit "+held[:12]+" goes no further")
	}, onTrial, unreported)
}

func TestTrial_NewVersionDoesNotPassAHeldConfig(t *testing.T) {
	t.Parallel()
	play(t, 3, 2, func(s *scenario) {
		s.commitToWorkers(sysctl(model.SettingLosesDevice))
		s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
		for _, next := range []versions{{"v1.13.6", "v1.36.2"}, {"v1.13.7", "v1.36.2"}} {
			s.bump(next.talos, next.kubernetes)
			s.requireRegressed()
			require.NotContains(t, s.each(func(m *model.Machine) string { return m.Active.Images.APIServer }), "v1.36")
			require.Empty(t, s.calls("install"))
		}
	}, onTrial, startingAt("v1.13.6", "v1.35.2"))
}

// patchSecondPool pushes a patch beside that of patchOnly.
func (s *scenario) patchSecondPool(patch string, names ...string) {
	files := s.fleet.files()
	s.fleet.bad["clusters/prod/second.yaml"] = patch
	for _, name := range names {
		file := "clusters/prod/machines/" + name + ".yaml"
		s.fleet.bad[file] = files[file] + "  patches: [{file: ../second.yaml}]\n"
	}
	s.push("a patch for other workers: " + patch)
}

// No machine awaits the held change, so the newer commit may go to any of them, and is checked like any other.
func TestTrial_NewerCommitStopsAtItsOwnDamage(t *testing.T) {
	tryChange(t, 4, func(s *scenario) {
		s.patchOnly(sysctl(model.SettingCrashesPods), "w-1")
		s.push("a sysctl for w-1")
		s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
		s.patchSecondPool("machine: {sysctls: {"+model.SettingCrashesPods+": '2'}}", "w-2", "w-3", "w-4")
		s.requireRegressed()
		require.Equal(s.t, []string{"w-1", "w-2"}, s.hurtMachines())
		s.pushLive()
		s.requireRegressed()
		require.Equal(s.t, []string{"w-1", "w-2"}, s.hurtMachines())
	}, inWavesOf(3), unreported)
}

// Another config reaches the waiting workers while the held setting is withdrawn from them.
func TestTrial_WithdrawnSettingIsHeldWhenItReturns(t *testing.T) {
	tryChange(t, 3, func(s *scenario) {
		s.commitToWorkers(sysctl(model.SettingLosesDevice))
		s.requireRegressed()
		clear(s.fleet.bad)
		s.patchOnly(sysctl(model.SettingLosesDevice), "w-1")
		s.pushLive()
		s.requireRegressed()
		s.commitToWorkers(sysctl(model.SettingLosesDevice))
		s.requireRegressed()
		require.Equal(s.t, []string{"w-1"}, s.hurtMachines())
	}, unreported)
}

// The commit that stops mounts succeeds, because no pod starts. Its repair then moves a pod to a machine that still has it.
func TestTrial_RepairReachesTheMachineWithAnOlderFault(t *testing.T) {
	tryChange(t, 3, func(s *scenario) {
		web := s.startWeb(3)
		s.commitToWorkers(sysctl(model.SettingStopsMounts))
		s.requireVerdict(clusterstate.ResultSuccess, "")
		s.commitToWorkers(fileWith("good"))
		s.requireSuccessWith(web)
	})
}

// A change on the control plane breaks every pod. It may reach one machine whose pods fail, but stops when they fail there too.
func TestTrial_HeldChangeStopsAtTheFirstFailingMachine(t *testing.T) {
	tryChange(t, 3, func(s *scenario) {
		web := s.startWeb(3)
		s.eachSecond(func() {
			broken := s.machine("cp-1").Active.Has("vm.swappiness")
			web.FailWhere(func(int, *model.Machine, time.Duration) bool { return broken })
		})
		s.commit(sysctl("vm.swappiness"))
		s.requireRegressed()
		require.Equal(s.t, "cp-1 w-1", strings.Join(s.having("vm.swappiness"), " "))
		s.commit("")
		s.requireSuccessWith(web)
	}, unreported)
}

func TestTrial_PlanMarksTheHeldSteps(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.commitToWorkers(sysctl(model.SettingLosesDevice))
		s.requireApplied(clusterstate.ResultFailure, "WorkloadsRegressed")
		s.pushLive()
		var held []string
		for line := range strings.Lines(s.applyPlanText()) {
			if strings.Contains(line, "(held until the workloads recover)") {
				held = append(held, line)
			}
		}
		require.Len(s.t, held, 1)
		require.Contains(s.t, held[0], "w-2")
		s.requireApplied(clusterstate.ResultFailure, "WorkloadsRegressed")
		require.Equal(s.t, []string{"cp-1", "w-1"}, s.having("vm.max_map_count"))
	}, withoutAgent)
}

// exposeEarlierRefusal lets a commit that refuses pods succeed. The drain of w-1 then fails the next one.
func (s *scenario) exposeEarlierRefusal() {
	s.commit(apiServerFlag(model.FlagRefusesPods))
	s.requireVerdict(clusterstate.ResultSuccess, "")
	s.patchOnly(fileWith("valid"), "w-1")
	s.push("a file for w-1")
	s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
}

// Each drain loses a further pod of a workload that was already worse.
func TestTrial_NewerCommitStopsWhenItWorsensAWorkload(t *testing.T) {
	tryChange(t, 3, func(s *scenario) {
		s.startWeb(3)
		s.exposeEarlierRefusal()
		s.patchSecondPool(fileWith("also-valid"), "w-2", "w-3")
		s.requireRegressed()
		s.pushLive()
		s.requireRegressed()
		require.Equal(s.t, []string{"w-1", "w-2"}, s.having("valid"))
	}, unreported)
}

// refuseBesideAnotherFlag keeps the refusal, and changes the API servers and something else on the control planes.
func (s *scenario) refuseBesideAnotherFlag(patch string) {
	s.fleet.bad[controlPlanePatch] = "cluster: {apiServer: {extraArgs: {" + model.FlagRefusesPods + ": '1', v: '2'}}}\n" + patch
	s.push("another flag for the API servers")
}

func TestTrial_RefusalDoesNotDrainEveryControlPlane(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		s.startWeb(4)
		s.exposeEarlierRefusal()
		s.refuseBesideAnotherFlag(fileWith("other"))
		s.requireRegressed()
		require.Len(t, s.calls("reboot"), 2, "w-1 and one control plane")
	}, onTrial, unreported, func(s *scenario) { s.cluster.dedicated = false })
}

func TestTrial_RefusalLiftsNoOtherHold(t *testing.T) {
	t.Parallel()
	play(t, 3, 2, func(s *scenario) {
		s.startWeb(2)
		s.refusePodsAndDrain()
		s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
		s.refuseBesideAnotherFlag(sysctl(model.SettingLosesDevice))
		s.requireRegressed()
		s.pushLive()
		s.requireRegressed()
		require.Len(t, s.hurtMachines(), 1)
	}, onTrial, unreported)
}

func TestTrial_FailedCallLeavesTheMachineProtected(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.startWeb(2)
		var repair func()
		s.locked(func() {
			repair = s.machine("w-2").Inject(model.Fault{Method: "ApplyConfiguration", Kind: model.Fail, Text: "busy"})
		})
		s.commitToWorkers(sysctl(model.SettingFailsLate))
		s.sleep(4 * time.Minute)
		s.showFault()
		s.sleep(trialRest)
		s.locked(repair)
		s.pushLive()
		s.sleep(2 * trialRest)
		require.Equal(s.t, []string{"w-1"}, s.hurtMachines())
	}, withHiddenFault, unreported)
}
