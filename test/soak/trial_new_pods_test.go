package soak

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/model"
)

const (
	wrongClusterDNS  = "machine: {kubelet: {clusterDNS: [10.96.0.100]}}"
	lowPodLimit      = "machine: {kubelet: {extraConfig: {maxPods: 3}}}"
	renamedScheduler = "cluster: {scheduler: {config: {profiles: [{schedulerName: renamed}]}}}"
	stoppedScheduler = "cluster: {scheduler: {extraArgs: {" + model.FlagStopsScheduling + ": '1'}}}"
)

// harmingNewPods lists the machines whose config keeps some new pod from working.
func (s *scenario) harmingNewPods() string {
	return strings.Join(strings.Fields(s.each(func(m *model.Machine) string {
		if m.HarmsNewPods() {
			return m.Name
		}
		return ""
	})), " ")
}

// probePods counts the probe pods that were created, and those that still exist.
func (s *scenario) probePods() (created, existing int) {
	s.locked(func() {
		for _, m := range s.cluster.c.Machines {
			all, left := m.Probes()
			created += all
			existing += left
		}
	})
	return created, existing
}

func (s *scenario) ignoreWorkloads(names string) {
	s.declare("workloads: {timeout: " + trialTimeout.String() + ", ignore: [" + names + "]}")
}

func TestNewPods_HarmIsHeldUntilItsRevert(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ patch, machine, cause string }{
		"sandbox":            {sysctl(model.SettingStopsSandboxes), "w-1", "a new pod does not start on w-1: container app waits in ContainerCreating"},
		"sandbox at boot":    {fileWith(model.SettingStopsSandboxes), "w-1", "w-1"},
		"clusterDNS":         {wrongClusterDNS, "w-1", "new pods on w-1 get the name server 10.96.0.100 (clusterDNS), but no Service has that address"},
		"pod limit":          {lowPodLimit, "w-1", "w-1 has no room for a new pod: it ran 3, and its limit is now 3"},
		"runtime":            {sysctl(model.SettingLosesRuntime), "w-1", "w-1 no longer has the container runtime runsc"},
		"scheduler profiles": {renamedScheduler, "cp-1", "cp-1 no longer runs the scheduler default-scheduler"},
	} {
		t.Run(name, func(t *testing.T) {
			tryChange(t, 2, func(s *scenario) {
				s.startWorkload(model.Workload{Name: "web", Sandboxed: true}, 4)
				if forControlPlanes(c.patch) {
					s.commit(c.patch)
				} else {
					s.commitToWorkers(c.patch)
				}
				require.Contains(t, s.requireRegressed(), c.cause)
				require.Equal(t, c.machine, s.harmingNewPods())
				s.commit("")
				require.Empty(t, s.requireVerdict(clusterstate.ResultSuccess, ""))
				require.Empty(t, s.harmingNewPods())
				_, left := s.probePods()
				require.Zero(t, left)
			})
		})
	}
}

// The other schedulers hide the harm until the last control plane has it.
func TestNewPods_ProbedAgainAtTheEnd(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.commit(stoppedScheduler)
		require.Contains(t, s.requireRegressed(), "no scheduler has taken it")
		s.commit("")
		s.requireVerdict(clusterstate.ResultSuccess, "")
	}, onTrial)
}

func TestNewPods_RenamedSchedulerStaysOnOneControlPlane(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.commit(renamedScheduler)
		s.requireRegressed()
		require.Len(t, strings.Fields(s.harmingNewPods()), 1)
	}, onTrial)
}

func TestNewPods_OtherEndsOfAHold(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*scenario){
		"correction": func(s *scenario) { s.commitToWorkers(sysctl(swappiness)) },
		"ignore":     func(s *scenario) { s.ignoreWorkloads("new-pods") },
		"check off":  func(s *scenario) { s.declare("workloads: {enabled: false}") },
		"accept": func(s *scenario) {
			s.acceptAsPrinted()
			s.sleep(time.Minute)
			require.Contains(s.t, s.requireRegressed(), "does not start on w-2", "the next machine tests the change again")
			s.acceptAsPrinted()
		},
	} {
		t.Run(name, func(t *testing.T) {
			tryChange(t, 2, func(s *scenario) {
				s.commitToWorkers(sysctl(model.SettingStopsSandboxes))
				require.Contains(t, s.requireRegressed(), "add new-pods to spec.rollout.workloads.ignore")
				end(s)
				s.sleep(time.Minute)
				s.awaitReady()
				s.requireVerdict(clusterstate.ResultSuccess, "")
			}, unreported)
		})
	}
}

func TestNewPods_HoldOutlastsARestartAndUnrelatedCommits(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.commitToWorkers(sysctl(model.SettingStopsSandboxes))
		s.requireRegressed()
		s.restartAgent()
		s.unrelatedCommits(2)
		s.requireRegressed()
		require.Equal(t, "w-1", s.harmingNewPods())
	})
}

func TestNewPods_EarlierFailureIsNamedAndBlocksNothing(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.ignoreWorkloads("new-pods")
		s.commitToWorkers(sysctl(model.SettingStopsSandboxes))
		s.requireVerdict(clusterstate.ResultSuccess, "")
		created, _ := s.probePods()
		require.Zero(t, created)

		s.ignoreWorkloads("")
		s.forbidHolds()
		s.pushLive()
		require.Contains(t, s.requireVerdict(clusterstate.ResultSuccess, ""), "new pods were not tested on w-1: a probe pod did not start before the change")
		s.commit("")
		s.requireVerdict(clusterstate.ResultSuccess, "")
		s.pushLive()
		require.Empty(t, s.requireVerdict(clusterstate.ResultSuccess, ""), "a later outcome repeats the doubt")
	}, unreported)
}

func TestNewPods_EarlierClusterDNSBlocksNothing(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.ignoreWorkloads("cluster-dns")
		s.commitToWorkers(wrongClusterDNS)
		s.requireVerdict(clusterstate.ResultSuccess, "")
		s.ignoreWorkloads("")
		s.pushLive()
		s.requireVerdict(clusterstate.ResultSuccess, "")
	}, unreported)
}

func TestNewPods_HarmlessSettingsPass(t *testing.T) {
	t.Parallel()
	for name, patch := range map[string]string{
		"a node-local DNS cache":       "machine: {kubelet: {clusterDNS: [169.254.20.10]}}",
		"a lower limit with room left": "machine: {kubelet: {extraConfig: {maxPods: 4}}}",
		"an unused runtime":            sysctl(model.SettingLosesRuntime),
		"a further scheduler profile":  "cluster: {scheduler: {config: {profiles: [{schedulerName: default-scheduler}, {schedulerName: batch}]}}}",
	} {
		t.Run(name, func(t *testing.T) {
			tryChange(t, 2, func(s *scenario) {
				s.startWeb(4)
				s.forbidHolds()
				s.commit(patch)
				require.Empty(t, s.requireVerdict(clusterstate.ResultSuccess, ""))
			}, unreported)
		})
	}
}

func TestNewPods_NextMachineTestsForAFullOne(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.commitToWorkers(lowPodLimit)
		s.requireVerdict(clusterstate.ResultSuccess, "")
		s.startWorkload(model.Workload{Name: "web", Pinned: "w-1"}, 2)
		s.commitToWorkers("machine: {kubelet: {extraConfig: {maxPods: 3}}, sysctls: {" + model.SettingStopsSandboxes + ": '1'}}")
		require.Contains(t, s.requireRegressed(), "a new pod does not start on w-2")
	})
}

func TestNewPods_SignedRebootIsProbed(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.commitToWorkers(fileWith(model.SettingStopsSandboxes))
		s.awaitStatus("w-1", "^RebootRequired")
		s.sleep(time.Hour)
		created, _ := s.probePods()
		require.Zero(t, created, "a staged config is probed")
		s.awaitOperation(s.signAction("reboot", "w-1", ""), clusterstate.OperationCompleted)
		require.Contains(t, s.requireRegressed(), "a new pod does not start on w-1")
	}, manualReboots)
}

func TestNewPods_NoPodInAPlanOrInObserveMode(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.commitToWorkers(sysctl(model.SettingStopsSandboxes))
		s.requireRegressed()
		s.enterObserveMode()
		before, _ := s.probePods()
		s.pushLive()
		s.livePlan(nil)
		s.sleep(10 * time.Minute)
		created, left := s.probePods()
		require.Equal(t, before, created)
		require.Zero(t, left)
	}, unreported)
}

func TestNewPods_WithoutAnAgent(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.commitToWorkers(sysctl(model.SettingStopsSandboxes))
		s.requireApplied(clusterstate.ResultFailure, "WorkloadsRegressed")
		require.Equal(t, "w-1", s.harmingNewPods())
		s.commit("")
		s.requireApplied(clusterstate.ResultSuccess, "")
		_, left := s.probePods()
		require.Zero(t, left)
	}, func(s *scenario) { s.noAgent, s.unready = true, true })
}

// The agent dies at each request of a probe. test/kube shows that Kubernetes deletes a pod which is left behind.
func TestNewPods_AgentKilled(t *testing.T) {
	t.Parallel()
	atEachPoint(t, "probe pods", 2, func(t *testing.T, n int) (killed bool) {
		play(t, 1, 2, func(s *scenario) {
			first := s.hosts[0].process
			killAtProbeRequest(first, n)
			s.commitToWorkers(sysctl(model.SettingStopsSandboxes))
			s.requireRegressed()
			require.Equal(t, "w-1", s.harmingNewPods())
			killed = first.isDead()
			first.after(0, nil)
			s.commit("")
			s.requireVerdict(clusterstate.ResultSuccess, "")
			_, left := s.probePods()
			require.Zero(t, left)
		}, onTrial, unreported)
		return killed && n < 9 // Later points only repeat the failing probe.
	})
}

func killAtProbeRequest(p *process, n int) {
	var count func(string)
	count = func(point string) {
		if strings.HasSuffix(point, "Probe") || strings.HasSuffix(point, "SandboxImage") {
			if n--; n == 0 {
				p.kill(point)
				return
			}
		}
		p.after(1, count)
	}
	p.after(1, count)
}

// TestNewPods_Delay measures the time from a commit to its success, with the probe and without. It has one control plane,
// because an election that begins a few seconds later can take half a minute more or less.
func TestNewPods_Delay(t *testing.T) {
	t.Parallel()
	for _, change := range waveChanges {
		t.Run(change.name, func(t *testing.T) {
			t.Parallel()
			with, without := timeRollout(t, change, ""), timeRollout(t, change, "new-pods")
			t.Logf("%d probe pods add %s to %s", with.probes, with.took-without.took, without.took)
			require.Positive(t, with.probes)
			require.Equal(t, without.order, with.order)
			require.LessOrEqual(t, with.took-without.took, 20*time.Second)
		})
	}
}

func (s *scenario) succeeded() (done bool) {
	s.locked(func() {
		state := s.w.stateOf("prod")
		done = state.Revision.Applied == s.w.git.Tip() && readout.Of(state.Ready).Status
	})
	return done
}

type timedRollout struct {
	took   time.Duration
	probes int
	order  []string
}

func timeRollout(t *testing.T, change waveChange, ignore string) (r timedRollout) {
	play(t, 1, 4, func(s *scenario) {
		s.startWeb(6)
		began := time.Now()
		change.commit(s)
		for !s.succeeded() {
			require.Less(t, time.Since(began), time.Hour)
			time.Sleep(time.Second)
		}
		r.took = time.Since(began)
		r.order = s.calls(change.call)
		r.probes, _ = s.probePods()
	}, withPlugins, unreported, func(s *scenario) { s.cluster.addRollout(fmt.Sprintf("workloads: {ignore: [%s]}", ignore)) })
	return r
}

// A pause prevents the probe, and must not let the change pass for that reason.
func TestNewPods_PauseHidesNoHarm(t *testing.T) {
	t.Parallel()
	for _, workers := range []int{1, 2} {
		for _, paused := range []string{"prod", "w-1"} {
			t.Run(fmt.Sprint(paused, workers), func(t *testing.T) {
				tryChange(t, workers, func(s *scenario) {
					s.commitToWorkers(sysctl(model.SettingStopsSandboxes))
					s.awaitCallTo("config-try", "w-1")
					s.awaitFindingOf("new-pods")
					repause := func(name string) {
						s.cluster.paused = name
						s.commitToWorkers(sysctl(model.SettingStopsSandboxes))
					}
					if paused == "prod" {
						s.pauseCluster()
					} else {
						clear(s.fleet.bad)
						repause(paused)
					}
					s.sleep(20 * time.Minute)
					repause("")
					require.False(t, s.succeedsWithin(30*time.Minute), "%s; harmed: %s", s.read().OutcomeOf(s.w.git.Tip()).Message, s.harmingNewPods())
				}, unreported)
			})
		}
	}
}

func TestNewPods_UndrainedRebootIsProbed(t *testing.T) {
	tryChange(t, 0, func(s *scenario) {
		s.cluster.reboot = 1
		s.commit(stoppedScheduler)
		require.False(t, s.succeedsWithin(30*time.Minute), s.read().Sync.Message)
	}, unreported)
}
