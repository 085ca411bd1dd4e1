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

// The tests in this file check that a finding ends only on evidence, and that no excuse reaches too far.

func TestTrial_DaemonSetUpdateKeepsALostDevice(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		hurt     string
		reported bool
		replace  func(*model.Machine, time.Duration)
	}{
		"restart":                  {model.SettingLosesDevice, true, (*model.Machine).RestartAgent},
		"update":                   {model.SettingLosesDevice, true, (*model.Machine).UpdateAgent},
		"update with a CSI driver": {model.SettingLosesDriver, true, (*model.Machine).UpdateAgent},
		"update before the report": {model.SettingLosesDevice, false, (*model.Machine).UpdateAgent},
		"update of a crashing pod": {model.SettingCrashesPods, false, (*model.Machine).UpdateAgent},
	} {
		t.Run(name, func(t *testing.T) {
			tryChange(t, 1, func(s *scenario) {
				s.commitToWorkers(sysctl(c.hurt))
				s.awaitStatus("w-1", "^CheckingWorkloads")
				if c.reported {
					s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
				}
				s.locked(func() { c.replace(s.machine("w-1"), 30*time.Second) })
				s.requireRegressed()
			})
		})
	}
}

func TestTrial_OldCordonExcusesOnlyItsOwnPods(t *testing.T) {
	t.Parallel()
	for _, cordoned := range []string{"cp-1", "w-3"} {
		t.Run(cordoned, func(t *testing.T) {
			tryChange(t, 3, func(s *scenario) {
				s.setCordon(cordoned, true, "")
				s.startWeb(4)
				s.commit(fileWith(model.SettingNoRoom))
				require.Contains(s.t, s.requireRegressed(), "cannot be scheduled")
			}, func(s *scenario) { s.cluster.addRollout("maxUnavailableWorkers: 2") })
		})
	}
}

func TestTrial_PodsOfACordonedNodeMayFindNoRoom(t *testing.T) {
	tryChange(t, 3, func(s *scenario) {
		s.startWorkload(model.Workload{Name: "web", Pinned: "w-2"}, 2)
		s.setCordon("w-2", true, "")
		s.forbidHolds()
		s.commitToWorkers(fileWith("valid"))
		s.requireVerdict(clusterstate.ResultSuccess, "")
	}, unreported, func(s *scenario) { s.cluster.addRollout("maxUnavailableWorkers: 2") })
}

// The pods leave w-1, and nothing moves one back after the correction.
func TestTrial_CorrectedValueForgetsEndedPods(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		web := s.startWeb(2)
		s.commitToWorkers("machine: {sysctls: {reserved: '" + model.SettingRejectsPods + ": 22Gi'}}")
		s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
		s.commitToWorkers("machine: {sysctls: {reserved: small}}")
		s.requireSuccessWith(web)
	})
}

func TestTrial_SlowPullDoesNotAbortADrain(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		web := s.startWeb(2)
		s.locked(func() { web.Pull = 4 * time.Minute })
		s.commitToWorkers(fileWith("valid"))
		s.requireSuccessWith(web)
		require.Equal(t, []string{"cordon w-1", "reboot w-1", "uncordon w-1", "cordon w-2", "reboot w-2", "uncordon w-2"}, s.journal("cordon", "reboot", "uncordon"))
	}, withPlugins)
}

func TestTrial_OperatorMustReplaceAnEvictedPod(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.startWorkload(model.Workload{Name: "postgres", Operator: true}, 2)
		s.commit(apiServerFlag(model.FlagRefusesPods))
		s.requireVerdict(clusterstate.ResultSuccess, "")
		s.patchOnly(fileWith("valid"), s.workerNames()...)
		s.push("a file for the workers")
		require.Contains(s.t, s.requireRegressed(), "shop/postgres lacks 1 of its replicas")
	}, unreported)
}

func TestTrial_StartingMachineGetsABaselineWithItsPods(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.startWorkload(model.Workload{Name: "db", Pinned: "w-1"}, 1)
		s.power(false, "w-1")
		s.sleep(7 * time.Minute) // Kubernetes evicts the pod.
		s.locked(func() { s.cluster.c.LateAfter = 0 })
		s.patchOnly(sysctl(model.SettingFailsLate), "w-1")
		s.push("a sysctl for w-1")
		s.power(true, "w-1")
		s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
	}, unreported)
}

func TestTrial_OutcomeNamesVanishedPods(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		web := s.startWeb(2)
		s.locked(func() { s.cluster.c.LateAfter = 0 })
		s.patchOnly(sysctl(model.SettingFailsLate), "w-1")
		s.push("a sysctl for w-1")
		s.awaitStatus("w-1", "^CheckingWorkloads.*shop/web")
		s.sleep(time.Minute)
		s.locked(func() { web.Scale(-1) })
		require.Contains(s.t, s.requireVerdict(clusterstate.ResultSuccess, ""), "removed before they recovered")
		_, text := s.notices(0)
		require.Contains(s.t, text, "Note: pods of Deployment shop/web failed on w-1")
	}, unreported)
}

func TestTrial_RegistryIsTestedWithASecondImage(t *testing.T) {
	tryChange(t, 1, func(s *scenario) {
		web := s.startWeb(1)
		s.breakImage("node-agent:stable", model.ImageMissing)
		s.commitToWorkers(mirrorPatch("https://mirror.example.com"))
		s.requireSuccessWith(web)
	})
}

func TestTrial_StartsWithTheBusiestWorker(t *testing.T) {
	t.Parallel()
	for _, by := range anyCarrier {
		t.Run(by.name, func(t *testing.T) {
			tryChange(t, 3, func(s *scenario) {
				s.startWorkload(model.Workload{Name: "many", Pinned: "w-3"}, 5)
				s.startWorkload(model.Workload{Name: "web", Pinned: "w-2"}, 1)
				s.startWorkload(model.Workload{Name: "api", Pinned: "w-2"}, 1)
				var first string
				s.eachSecond(func() {
					for _, name := range []string{"w-1", "w-2", "w-3"} {
						if first == "" && s.machine(name).Hurt() != "" {
							first = name
						}
					}
				})
				s.locked(func() { s.cluster.c.LateAfter = 24 * time.Hour })
				by.commit(s, model.SettingFailsLate)
				s.await("a changed worker", func(*clusterstate.State) bool { return first != "" })
				require.Equal(s.t, "w-2", first)
			}, unreported)
		})
	}
}

func TestTrial_UnrelatedSettingIsNoEvidenceForEndedPods(t *testing.T) {
	t.Parallel()
	for name, commit := range map[string]func(*scenario){
		"a kubelet": func(s *scenario) { s.hurtingKubelet(model.SettingRejectsPods) },
		"one machine": func(s *scenario) {
			s.patchOnly(sysctl(model.SettingRejectsPods), "w-1")
			s.push("a sysctl for w-1")
		},
		"a long change": func(s *scenario) {
			var many strings.Builder
			for n := range 200 {
				fmt.Fprintf(&many, "a.k%d: '1', ", n)
			}
			s.commitToWorkers("machine: {sysctls: {" + many.String() + model.SettingRejectsPods + ": '1'}}")
		},
	} {
		t.Run(name, func(t *testing.T) {
			tryChange(t, 2, func(s *scenario) {
				s.startWeb(2)
				commit(s)
				s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
				s.pushLive()
				require.Contains(s.t, s.requireRegressed(), "until such a pod works on w-1")
				require.NotContains(s.t, s.hurtMachines(), "w-2")
			}, unreported)
		})
	}
}

func TestTrial_ScaleDownDoesNotRepairRefusedPods(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		web := s.startWeb(4)
		s.refusePodsAndDrain()
		s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
		s.locked(func() { web.Scale(-2) })
		require.Contains(s.t, s.requireRegressed(), "since it was scaled down")
		require.Equal(s.t, []string{"w-1"}, s.having("valid"))
		delete(s.fleet.bad, controlPlanePatch)
		s.push("the revert of the cause")
		s.requireSuccessWith(web)
	}, unreported)
}

// A change of the control plane breaks one pod on a worker. That holds nothing, so the outcome must name the pod.
func TestTrial_OutcomeNamesAnExcusedPod(t *testing.T) {
	t.Parallel()
	const setting = "vm.swappiness"
	for name, machines := range map[string][]string{"unchanged": {"cp-1"}, "changed later": {"cp-1", "w-1", "w-2"}} {
		t.Run(name, func(t *testing.T) {
			tryChange(t, 2, func(s *scenario) {
				web := s.startWeb(2)
				s.sleep(time.Minute)
				s.eachSecond(func() {
					web.FailWhere(func(_ int, on *model.Machine, _ time.Duration) bool {
						return on.Name == "w-2" && s.machine("cp-1").Active.Has(setting)
					})
				})
				s.patchOnly(sysctl(setting), machines...)
				s.push("a setting")
				require.Regexp(t, `fewer working pods .* Deployment shop/web is not ready on w-2`, s.requireVerdict(clusterstate.ResultSuccess, ""))

				s.commit("")
				require.NotContains(t, s.requireVerdict(clusterstate.ResultSuccess, ""), "fewer working pods")
			})
		})
	}
}
