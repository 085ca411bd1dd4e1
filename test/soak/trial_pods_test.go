package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

// The tests in this file are of changes that hurt pods through the scheduler, the kubelet or the registry.

func TestTrial_MistypedLabelOfAVolume(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		web := s.startWorkload(model.Workload{Name: "web", Selector: "pool=apps", ByVolume: true}, 2)
		s.mislabelWorkers(s.cluster)
		require.Contains(s.t, s.requireRegressed(), "shop/web")
		s.cluster.harmful = harmful{}
		s.push("the revert")
		s.requireSuccessWith(web)
	}, func(s *scenario) { s.cluster.poolKey = "pool" })
}

// Ichor sets a restricted label through Kubernetes, which moves no pod. The next reboot shows the mistake.
func TestLong_TrialMistypedRestrictedLabel(t *testing.T) {
	const key = "node-role.kubernetes.io/pool"
	tryChange(t, 2, func(s *scenario) {
		web := s.startWorkload(model.Workload{Name: "web", Selector: key + "=apps"}, 2)
		s.cluster.poolKey = key + "s"
		s.push("a mistyped label")
		s.requireSuccessWith(web)
		s.commitToWorkers(fileWith("valid"))
		require.Contains(s.t, s.requireRegressed(), "shop/web")
		s.cluster.poolKey = key
		s.commitToWorkers(fileWith("valid"))
		s.requireSuccessWith(web)
	}, func(s *scenario) { s.cluster.poolKey = key })
}

// An earlier commit breaks only new pods. A harmless reboot of w-1 then moves its pods to where they fail.
func TestTrial_CorrectionReachesTheFailingPods(t *testing.T) {
	t.Parallel()
	for name, correct := range map[string]func(*scenario){
		"first commit reverted": func(s *scenario) { s.commitToWorkers(fileWith("valid")) },
		"both reverted":         func(s *scenario) { s.commit("") },
	} {
		t.Run(name, func(t *testing.T) {
			tryChange(t, 3, func(s *scenario) {
				web := s.startWeb(3)
				s.commitToWorkers(sysctl(model.SettingStopsMounts))
				s.requireVerdict(clusterstate.ResultSuccess, "")
				s.commitToWorkers("machine: {sysctls: {" + model.SettingStopsMounts + ": '1'}, files: [{path: /var/f, op: create, permissions: 0o644, content: 'valid: 1'}]}")
				s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
				correct(s)
				s.requireSuccessWith(web)
			})
		})
	}
}

func TestTrial_KilledPodsStartElsewhere(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		web := s.startWeb(2)
		s.commitToWorkers(sysctl(model.SettingRejectsPods))
		require.Contains(s.t, s.requireRegressed(), "shop/web")
		require.Equal(s.t, []string{"w-1"}, s.hurtMachines())
		s.locked(func() {
			ready, _ := web.Ready()
			require.Equal(s.t, 2, ready, "the replacement runs on w-2")
			web.Scale(1)
		})
		s.requireRegressed()
		s.commit("")
		s.requireSuccessWith(web)
	})
}

func TestTrial_EvictedPodsMustBeReadyElsewhere(t *testing.T) {
	tryChange(t, 3, func(s *scenario) {
		web := s.startWorkload(model.Workload{Name: "web", Pinned: "w-2"}, 2)
		moves := s.startWorkload(model.Workload{Name: "api"}, 3)
		s.taintNoExecute("w-1")
		s.requireSuccessWith(moves)
		s.taintNoExecute("w-2")
		require.Contains(s.t, s.requireRegressed(), "shop/web")
		s.commit("")
		s.requireSuccessWith(web)
	})
}

func TestTrial_DeadMirror(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		web := s.startWeb(2)
		// The image that this commit pulls must not stand in for the next one's pull.
		s.commitToWorkers(mirrorPatch("https://mirror.example.com"))
		s.requireSuccessWith(web)
		s.commitToWorkers(mirrorPatch(model.DeadMirror))
		require.Contains(s.t, s.requireRegressed(), model.Registry)
		require.Equal(s.t, []string{"w-1"}, s.hurtMachines())
		s.locked(func() { web.Scale(2) })
		s.sleep(time.Minute)
		s.locked(func() { require.True(s.t, s.machine("w-1").Stuck()) })
		s.commit("")
		s.requireSuccessWith(web)
	})
}

func TestTrial_PodsOfAnOperator(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		db := s.startWorkload(model.Workload{Name: "postgres", Operator: true}, 2)
		s.commitToWorkers(fileWith(model.SettingStopsMounts))
		require.Contains(s.t, s.requireRegressed(), "shop/postgres")
		require.Equal(s.t, []string{"w-1"}, s.hurtMachines())
		s.commit("")
		s.requireSuccessWith(db)
	})
}

func coreDNS(tag string) string {
	return "cluster: {coreDNS: {image: 'registry.example.com/coredns:" + tag + "'}}"
}

func TestTrial_WorkloadOfTheManifests(t *testing.T) {
	t.Parallel()
	for harm, reason := range map[string]string{model.SettingCrashesWorkload: "WorkloadsRegressed", model.SettingStopsWorkload: "ManifestSyncFailed"} {
		t.Run(harm, func(t *testing.T) {
			tryChange(t, 2, func(s *scenario) {
				dns := s.startWorkload(model.Workload{Name: "coredns", Manifest: "11-core-dns"}, 2)
				s.commit(coreDNS(harm))
				s.requireVerdict(clusterstate.ResultFailure, reason)
				s.commit(coreDNS("v2"))
				s.requireSuccessWith(dns)
			}, func(s *scenario) { s.cluster.c.LateAfter = 40 * time.Second })
		})
	}
}

// The baseline sees some of these pods between two crashes, and each drain gives them a first run without restarts.
func TestTrial_OldCrashLoopsStopNothing(t *testing.T) {
	tryChange(t, 3, func(s *scenario) {
		web := s.startWeb(3)
		for _, name := range []string{"a", "b", "c", "d"} {
			s.startWorkload(model.Workload{Name: name, Crashes: true}, 1)
		}
		s.sleep(3 * time.Minute)
		s.forbidHolds()
		s.changeAtBoot(s.cluster)
		s.requireSuccessWith(web)
	})
}

func TestTrial_YoungCrashLoopStopsNothing(t *testing.T) {
	tryChange(t, 3, func(s *scenario) {
		web := s.startWeb(3)
		for _, name := range []string{"a", "b", "c", "d"} {
			s.locked(func() { s.cluster.c.Deploy(model.Workload{Name: name, Crashes: true}, 1) })
		}
		s.sleep(40 * time.Second) // Each pod has crashed once.
		s.forbidHolds()
		s.changeAtBoot(s.cluster)
		s.requireSuccessWith(web)
	})
}

func TestTrial_RecoveredCrashLoopIsProtected(t *testing.T) {
	t.Parallel()
	for _, past := range []string{"crashed", "unready"} {
		t.Run(past, func(t *testing.T) {
			tryChange(t, 3, func(s *scenario) {
				web := s.startWorkload(model.Workload{Name: "web", Crashes: past == "crashed", Fails: past == "unready"}, 3)
				s.sleep(4 * time.Minute)
				s.commitToWorkers(sysctl("vm.swappiness"))
				s.awaitPassed("w-1")
				s.locked(func() {
					web.Crashes = false
					web.Fails = false
					web.FailWhere(func(int, *model.Machine, time.Duration) bool { return false })
				})
				s.awaitPassed("w-1", "w-2", "w-3")
				s.requireReadyPod(web)
				s.commitToWorkers(fileWith(model.SettingStopsMounts))
				s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
			}, unreported)
		})
	}
}
