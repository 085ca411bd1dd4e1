package soak

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/model"
)

func withWorkloads(s *scenario) {
	s.cluster.dedicated = true
	s.cluster.deployBusy()
}

func sysctl(key string) string { return "machine: {sysctls: {" + key + ": '1'}}" }

// hurting is a way to commit a fault of the pods.
type hurting struct {
	name           string
	commit, revert func(s *scenario, hurt string)
}

var hurtings = []hurting{
	{"live", func(s *scenario, hurt string) { s.commit(sysctl(hurt)) }, func(s *scenario, _ string) { s.commit("") }},
	{"reboot", func(s *scenario, hurt string) { s.commit(fileWith(hurt)) }, func(s *scenario, _ string) { s.commit("") }},
	{"upgrade", (*scenario).hurtingUpgrade, func(s *scenario, _ string) { s.bump("v1.13.8", "v1.36.2") }},
}

func (s *scenario) hurtingUpgrade(hurt string) {
	s.locked(func() { s.cluster.c.HurtingImages["v1.13.7"] = hurt })
	s.bump("v1.13.7", "v1.36.2")
}

func (s *scenario) hurtMachines() (names []string) {
	s.locked(func() {
		for _, m := range s.cluster.c.Machines {
			if m.Hurt() != "" || m.Cluster.HurtBy(m.Persistent, "") != "" {
				names = append(names, m.Name)
			}
		}
	})
	return names
}

// requireHeld checks that the rollout rests with only these machines changed, and that this is reported.
func (s *scenario) requireHeld(cause string, names ...string) {
	s.t.Helper()
	s.awaitCluster("^WorkloadsRegressed: .*" + cause)
	s.sleep(30 * time.Minute)
	require.Equal(s.t, names, s.hurtMachines())
	status := s.read()
	require.Equal(s.t, "Degraded", status.Health.Status)
	require.Equal(s.t, []any{clusterstate.ResultFailure, "WorkloadsRegressed"}, []any{status.Sync.Result, status.Sync.Reason})
	require.Nil(s.t, s.state().Lock)
	require.Empty(s.t, s.each(cordonOf))
}

func (s *scenario) requireRecovered() {
	s.t.Helper()
	s.requireSuccess()
	require.Empty(s.t, s.state().Trial)
	require.Equal(s.t, "Healthy", s.problems())
}

func TestWorkloads_StopAtOneMachine(t *testing.T) {
	t.Parallel()
	causes := map[string]string{
		model.SettingCrashesPods: "DaemonSet kube-system/node-agent is not ready on cp-1: container agent exits with code 1",
		model.SettingLosesDevice: "cp-1 had 2 example.com/gpu and now has 0",
		model.SettingLosesDriver: "CSI driver csi.example.com is no longer registered on cp-1",
	}
	for n, hurt := range model.Hurts[:3] {
		t.Run(hurtings[n].name, func(t *testing.T) {
			t.Parallel()
			play(t, 1, 2, func(s *scenario) {
				s.notices(0)
				hurtings[n].commit(s, hurt)
				s.requireHeld(causes[hurt], "cp-1")
				_, text := s.notices(0)
				require.Equal(t, 1, strings.Count(text, causes[hurt]), text)
				hurtings[n].revert(s, hurt)
				s.requireRecovered()
				require.Empty(t, s.hurtMachines())
			}, withWorkloads)
		})
	}
}

func TestWorkloads_DisplacedPodsMustStart(t *testing.T) {
	t.Parallel()
	for _, h := range hurtings[1:] {
		t.Run(h.name, func(t *testing.T) {
			t.Parallel()
			play(t, 1, 3, func(s *scenario) {
				h.commit(s, model.SettingStopsMounts)
				s.requireHeld("of Deployment shop/web is not ready on w-1: .*MountDevice failed", "cp-1", "w-1")
				before := len(s.calls("reboot"))
				h.revert(s, "")
				s.requireRecovered()
				require.Equal(t, "w-1", s.calls("reboot")[before], "the repair goes to the affected machine first")
			}, func(s *scenario) {
				s.cluster.dedicated = true
				s.cluster.c.Deploy(model.Workload{Name: "web"}, 3)
			})
		})
	}
}

func TestWorkloads_LastMachineDecidesTheCommit(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.patchOnly(sysctl(model.SettingLosesDevice), "w-2")
		s.push("a sysctl for w-2")
		s.requireHeld("w-2 had 2", "w-2")

		s.pushLive()
		s.requireHeld("w-2 had 2", "w-2")
		require.Len(t, s.having("vm.max_map_count"), 3, "no machine awaits the held change, so each takes the newer commit")
	}, withWorkloads)
}

func TestWorkloads_WaysOut(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*scenario){
		"recovery": func(s *scenario) { s.locked(func() { clear(s.cluster.c.HurtingImages) }) },
		"ignore":   func(s *scenario) { s.declare("workloads: {ignore: ['example.com/*']}") },
		"off":      func(s *scenario) { s.declare("workloads: {enabled: false}") },
		"signature": func(s *scenario) {
			s.awaitOperation(s.typed("ichor node reboot cp-1 --skip-gates --cluster prod"), clusterstate.OperationCompleted)
			s.requireHeld("w-1 had 2", "cp-1", "w-1")
			s.awaitOperation(s.typed("ichor node reboot w-1 --skip-gates --cluster prod"), clusterstate.OperationCompleted)
			s.requireHeld("w-2 had 2", "cp-1", "w-1", "w-2")
			s.typed("ichor node reboot w-2 --skip-gates --cluster prod")
		},
		"revert": func(s *scenario) {
			s.bump("v1.13.6", "v1.36.2")
			s.pushLive()
			s.await("the next change", func(state *clusterstate.State) bool { return readout.Of(state.Ready).Status })
			require.Equal(s.t, "Degraded WorkloadsRegressed", s.problems())
			require.Contains(s.t, s.read().Problems[0].Remedy, "'ichor node upgrade cp-1 --allow-downgrade --cluster prod'")
			s.typed("ichor node upgrade cp-1 --allow-downgrade --cluster prod")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			play(t, 1, 2, func(s *scenario) {
				s.hurtingUpgrade(model.SettingLosesDevice)
				s.requireHeld("cp-1 had 2", "cp-1")
				end(s)
				s.await("the end of the hold", func(state *clusterstate.State) bool { return state.Trial == nil })
				s.requireRecovered()
			}, withWorkloads, unreported)
		})
	}
}

func TestWorkloads_NewKubernetesReachesTheAffectedKubelet(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		s.locked(func() { s.cluster.c.HurtingImages["ghcr.io/siderolabs/kubelet:v1.36.3"] = model.SettingCrashesPods })
		s.bump("v1.13.6", "v1.36.3")
		s.requireHeld("node-agent is not ready on cp-1", "cp-1")
		s.bump("v1.13.6", "v1.36.4")
		s.requireRecovered()
	}, withWorkloads, func(s *scenario) { s.cluster.dedicated = false })
}

func TestWorkloads_StopAfterOneWave(t *testing.T) {
	t.Parallel()
	play(t, 1, 7, func(s *scenario) {
		s.locked(func() {
			for _, name := range []string{"w-2", "w-3", "w-4", "w-5", "w-6", "w-7"} {
				s.machine(name).HurtsWith = "vm.max_map_count"
			}
		})
		s.pushLive()
		s.awaitCluster("^WorkloadsRegressed")
		s.sleep(time.Hour)
		require.Equal(t, []string{"cp-1", "w-1", "w-2", "w-3"}, s.having("vm.max_map_count"))
		require.Equal(t, []string{"w-2", "w-3"}, s.read().Problems[0].Machines)
	}, withWorkloads, inWavesOf(4), unreported)
}

func TestWorkloads_ManualRebootsStageNothingFurther(t *testing.T) {
	t.Parallel()
	play(t, 1, 3, func(s *scenario) {
		s.patchOnly(fileWith(model.SettingCrashesPods), "w-1", "w-2", "w-3")
		s.push("a file for the workers")
		s.follow("reboot w-1")
		s.requireHeld("node-agent is not ready on w-1", "w-1")
	}, withWorkloads, manualReboots)
}

func TestWorkloads_NoFalseStop(t *testing.T) {
	t.Parallel()
	for name, meanwhile := range map[string]func(*scenario){
		"a bad deployment": func(s *scenario) { s.locked(func() { s.cluster.c.Workloads[0].Redeploy(3, true) }) },
		"a manual cordon":  func(s *scenario) { s.setCordon("w-1", true, "") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			play(t, 1, 3, func(s *scenario) {
				s.bump("v1.13.7", "v1.36.2")
				s.await("the install on w-1", func(*clusterstate.State) bool { return s.machine("w-1").Version == "v1.13.7" })
				meanwhile(s)
				s.requireRecovered()
			}, withWorkloads, func(s *scenario) { s.cluster.rollout = "maxUnavailableWorkers: 2" })
		})
	}
}

func TestWorkloads_ApplyFailsAndRepairs(t *testing.T) {
	t.Parallel()
	for _, h := range hurtings {
		t.Run(h.name, func(t *testing.T) {
			t.Parallel()
			play(t, 1, 2, func(s *scenario) {
				s.requireApplied(clusterstate.ResultSuccess, "")
				h.commit(s, model.SettingCrashesPods)
				s.requireApplied(clusterstate.ResultFailure, "WorkloadsRegressed")
				s.requireApplied(clusterstate.ResultFailure, "WorkloadsRegressed")
				require.Equal(t, []string{"cp-1"}, s.hurtMachines())
				h.revert(s, "")
				s.requireApplied(clusterstate.ResultSuccess, "")
				require.Empty(t, s.hurtMachines())
			}, withWorkloads, withoutAgent)
		})
	}
}

func TestWorkloads_AgentKilled(t *testing.T) {
	t.Parallel()
	for n, h := range hurtings {
		hurt, changed := model.Hurts[n+1], []string{"cp-1"}
		if hurt == model.SettingStopsMounts {
			changed = []string{"cp-1", "w-1"}
		}
		atEachPoint(t, "a change that hurts workloads, "+h.name, 13, func(t *testing.T, point int) (killed bool) {
			play(t, 1, 2, func(s *scenario) {
				first := s.hosts[0].process
				killAtEffect(first, point)
				h.commit(s, hurt)
				s.awaitCluster("^WorkloadsRegressed")
				s.sleep(5 * time.Minute)
				killed = first.isDead()
				require.Equal(t, changed, s.hurtMachines())
				require.Empty(t, s.each(cordonOf))
			}, func(s *scenario) {
				s.cluster.dedicated, s.cluster.c.Plugins, s.cluster.rollout = true, true, "workloads: {timeout: 1m}"
				s.cluster.c.Deploy(model.Workload{Name: "web"}, 2)
			})
			return killed
		})
	}
}
