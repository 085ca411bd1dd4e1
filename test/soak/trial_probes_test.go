package soak

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

// The tests in this file combine a harmful change with an ordinary event that must not end its hold.

// tryChange runs a script on a cluster with one control plane.
func tryChange(t *testing.T, workers int, script func(*scenario), setup ...func(*scenario)) {
	t.Parallel()
	play(t, 1, workers, script, append(setup, onTrial)...)
}

// scaleAfter adds one replica, as an autoscaler would, once a condition has held for some seconds.
func (s *scenario) scaleAfter(w *model.Workload, seconds int, failing func() bool) {
	s.eachSecond(func() {
		if !failing() {
			return
		}
		seconds--
		if seconds == 0 {
			w.Scale(1)
		}
	})
}

func autoscaleStuckPods(t *testing.T, minAvailable int) {
	tryChange(t, 3, func(s *scenario) {
		web := s.startWorkload(model.Workload{Name: "web", MinAvailable: minAvailable}, 6)
		s.scaleAfter(web, 30, func() bool { return slices.ContainsFunc(s.cluster.c.Machines, (*model.Machine).Stuck) })
		s.hurtingUpgrade(model.SettingStopsMounts)
		require.Contains(s.t, s.requireRegressed(), "shop/web")
		require.Equal(s.t, []string{"cp-1", "w-1"}, s.hurtMachines())
		require.Empty(s.t, s.each(cordonOf))
	})
}

func TestTrial_Autoscaler(t *testing.T)               { autoscaleStuckPods(t, 0) }
func TestLong_TrialAutoscalerWithBudget(t *testing.T) { autoscaleStuckPods(t, 3) }

// These pods start and never become ready, so the worker that they left may change too.
func TestLong_TrialAutoscalerWithCrashingPods(t *testing.T) {
	t.Parallel()
	for name, seconds := range map[string]int{"early": 30, "near the timeout": 170, "during the hold": 400} {
		t.Run(name, func(t *testing.T) {
			tryChange(t, 3, func(s *scenario) {
				web := s.startWeb(3)
				s.locked(func() { s.cluster.c.LateAfter = 0 })
				s.scaleAfter(web, seconds, func() bool {
					ready, all := web.Ready()
					return ready < all && s.machine("w-1").Hurt() != ""
				})
				s.hurtingUpgrade(model.SettingFailsLate)
				s.requireRegressed()
				require.NotContains(s.t, s.hurtMachines(), "w-3")
			})
		})
	}
}

func TestTrial_OneUnreadyReplica(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		web := s.startWeb(4)
		s.eachSecond(func() { web.FailWhere(func(n int, _ *model.Machine, _ time.Duration) bool { return n == 0 }) })
		s.sleep(time.Minute)
		s.hurtingUpgrade(model.SettingStopsMounts)
		s.requireRegressed()
		require.Equal(s.t, []string{"cp-1", "w-1"}, s.hurtMachines())
	})
}

// hurtAfterRevert finishes a harmless upgrade and reverts it in Git, before a harmful upgrade of the other product.
func hurtAfterRevert(t *testing.T, harmless versions, upgrade func(*scenario, string)) {
	tryChange(t, 2, func(s *scenario) {
		s.bump(harmless.talos, harmless.kubernetes)
		s.requireVerdict(clusterstate.ResultSuccess, "")
		s.bump("v1.13.6", "v1.36.2")
		s.sleep(2 * time.Minute)
		upgrade(s, model.SettingCrashesPods)
		s.requireRegressed()
		require.Len(s.t, s.hurtMachines(), 1)
	})
}

func TestTrial_KubernetesAhead(t *testing.T) {
	hurtAfterRevert(t, versions{"v1.13.6", "v1.36.3"}, (*scenario).hurtingUpgrade)
}

func TestLong_TrialTalosAhead(t *testing.T) {
	hurtAfterRevert(t, versions{"v1.13.7", "v1.36.2"}, (*scenario).hurtingKubelet)
}

// A version and a harmful config arrive together. The user reverts the version, and later the config.
func TestTrial_PartialRevert(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.cluster.versions = versions{"v1.13.7", "v1.36.2"}
		s.commit(fileWith(model.SettingCrashesPods))
		s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
		s.bump("v1.13.6", "v1.36.2")
		s.sleep(2 * trialRest)
		require.Len(s.t, s.hurtMachines(), 1)
		s.commit("")
		s.awaitReady()
		require.Empty(s.t, s.hurtMachines())
	}, onTrial, func(s *scenario) { s.cluster.dedicated = false })
}

func TestLong_TrialFullRevert(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.cluster.versions = versions{"v1.13.7", "v1.36.2"}
		s.commit(fileWith(model.SettingCrashesPods))
		s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
		s.cluster.versions = versions{"v1.13.6", "v1.36.2"}
		s.commit("")
		s.awaitReady()
		require.Empty(s.t, s.hurtMachines())
		require.NotContains(s.t, s.calls("reboot"), "w-1")
	})
}

// The limit of unavailable workers would let the next one change.
func TestTrial_CheckedMachineGoesDown(t *testing.T) {
	tryChange(t, 3, func(s *scenario) {
		s.commitToWorkers(sysctl(model.SettingCrashesPods))
		s.awaitStatus("w-1", "^CheckingWorkloads")
		s.sleep(time.Minute)
		s.die("w-1")
		s.requireRegressed()
		require.Equal(s.t, []string{"w-1"}, s.hurtMachines())
	}, inWavesOf(2))
}

func TestLong_TrialCheckedControlPlaneGoesDown(t *testing.T) {
	t.Parallel()
	for name, fail := range map[string]func(*scenario){
		"dies":  func(s *scenario) { s.die("cp-1") },
		"hangs": func(s *scenario) { s.hang("kubelet", "cp-1") },
		"power cycle": func(s *scenario) {
			s.power(false, "cp-1")
			s.sleep(5 * time.Minute)
			s.power(true, "cp-1")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			play(t, 3, 1, func(s *scenario) {
				s.commit(sysctl(model.SettingCrashesPods))
				s.awaitStatus("cp-1", "^CheckingWorkloads")
				s.sleep(time.Minute)
				fail(s)
				s.requireRegressed()
				require.Equal(s.t, []string{"cp-1"}, s.hurtMachines())
			}, onTrial)
		})
	}
}

// failLate has the pods fail their readiness probes some time after a live change.
func failLate(t *testing.T, after time.Duration, machines ...string) {
	tryChange(t, 2, func(s *scenario) {
		s.startWeb(2)
		s.patchOnly(sysctl(model.SettingFailsLate), machines...)
		s.push("a sysctl with a late fault")
		require.Contains(s.t, s.requireRegressed(), "shop/web")
	}, func(s *scenario) {
		s.cluster.c.LateAfter = after
		s.w.spoil = func(_ *process, c *reconcile.Config) { c.Timing = core.DefaultTiming() }
	})
}

func TestTrial_LateFault(t *testing.T)                 { failLate(t, 40*time.Second, "w-1", "w-2") }
func TestTrial_LateFaultOnTheLastMachine(t *testing.T) { failLate(t, 80*time.Second, "w-2") }

func TestLong_TrialLateFault(t *testing.T) {
	t.Parallel()
	for _, after := range []time.Duration{20 * time.Second, 30 * time.Second, time.Minute} {
		t.Run(after.String(), func(t *testing.T) { failLate(t, after, "w-1", "w-2") })
	}
}

func TestTrial_UnreadableBaseline(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.startWeb(2)
		s.locked(func() {
			s.cluster.c.LateAfter = 0
			s.cluster.c.WorkloadsDown = "timeout"
		})
		s.commitToWorkers(sysctl(model.SettingFailsLate))
		s.sleep(trialRest)
		require.Empty(s.t, s.hurtMachines())
		sync := s.read().Sync
		require.Contains(s.t, []string{sync.Reason, sync.WaitingFor}, "WorkloadsUnchecked", sync.Message)

		s.locked(func() { s.cluster.c.WorkloadsDown = "" })
		s.awaitStatus("w-1", "^CheckingWorkloads")
		s.requireRegressed()
		require.Equal(s.t, []string{"w-1"}, s.hurtMachines())
	})
}

func TestTrial_ManifestSyncIsChecked(t *testing.T) {
	tryChange(t, 1, func(s *scenario) {
		web := s.startWeb(2)
		s.commit(brokenProxy)
		require.Contains(s.t, s.requireRegressed(), "shop/web")
		s.commit("")
		s.requireSuccessWith(web)
	})
}

func TestTrial_RevertSyncsNoRejectedManifests(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.startWeb(2)
		s.locked(func() { s.cluster.c.HurtingImages["v1.14.1"] = model.SettingStopsMounts })
		s.bump("v1.14.1", "v1.36.2")
		s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
		s.bump("v1.13.6", "v1.36.2")
		s.sleep(2 * trialRest)
		objects, syncs := s.synced()
		require.Zero(s.t, syncs, objects)
	})
}

// proposeAgain commits a reverted version again, as a bot would, and returns the problems shown in between.
func (s *scenario) proposeAgain(hurt string) (problems string) {
	s.startWeb(2)
	s.hurtingUpgrade(hurt)
	s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
	before := s.hurtMachines()
	s.bump("v1.13.6", "v1.36.2")
	s.sleep(trialRest)
	s.pushLive()
	s.sleep(2 * trialRest)
	problems = fmt.Sprint(s.read().Problems)
	s.bump("v1.13.7", "v1.36.2")
	s.requireRegressed()
	require.Equal(s.t, before, s.hurtMachines())
	return problems
}

func TestTrial_SameVersionAgain(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		problems := s.proposeAgain(model.SettingStopsMounts)
		require.Contains(s.t, problems, "shop/web")
		require.NotContains(s.t, problems, "node-agent", "a healthy DaemonSet is blamed")
	})
}

func TestLong_TrialSameVersionAgainWithCrashingAgent(t *testing.T) {
	tryChange(t, 2, func(s *scenario) { require.Contains(s.t, s.proposeAgain(model.SettingCrashesPods), "node-agent") })
}

// A pause excuses only the pods on that machine, so the next one holds the change again.
func TestTrial_PauseTheAffectedMachine(t *testing.T) {
	tryChange(t, 3, func(s *scenario) {
		s.startWeb(6)
		s.hurtingUpgrade(model.SettingStopsMounts)
		s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
		s.cluster.paused = "w-1"
		s.push("pause w-1")
		s.requireRegressed()
		require.Equal(s.t, []string{"cp-1", "w-1"}, s.hurtMachines())
	})
}

// A refilled slot starts while the pods of other drains are not ready. That must neither hold the
// upgrade nor drop their Deployment from the comparison.
func TestLong_TrialRefillWithSlowPods(t *testing.T) {
	t.Parallel()
	for name, harmful := range map[string]bool{"harmless": false, "harmful on later workers": true} {
		t.Run(name, func(t *testing.T) {
			tryChange(t, 7, func(s *scenario) {
				unevenly(s)
				web := s.startWeb(14)
				s.eachSecond(func() {
					web.FailWhere(func(_ int, on *model.Machine, age time.Duration) bool {
						hurt := harmful && on.Name >= "w-4" && on.Version == "v1.13.7"
						return hurt || age < time.Minute
					})
				})
				s.sleep(time.Minute)
				s.bump("v1.13.7", "v1.36.2")
				if harmful {
					s.requireRegressed()
					return
				}
				s.forbidHolds()
				s.requireSuccessWith(web)
			}, inWavesOf(2), unreported)
		})
	}
}
