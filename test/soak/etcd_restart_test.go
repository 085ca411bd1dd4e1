package soak

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

// withLiveEtcd runs the first Talos release that restarts etcd for a config change.
func withLiveEtcd(contract string) func(*scenario) { return booting("v1.15.0", "v1.36.2", contract) }

// commitEtcdFlag adds a flag to the control planes' other settings.
func (s *scenario) commitEtcdFlag(name string) {
	s.fleet.bad["clusters/prod/controlplane.yaml"] = s.cluster.controlPlanePatch() + "---\n" + s.cluster.etcdPatch(name+": '1'")
	if !s.cluster.hasEtcdDocuments() {
		s.fleet.bad["clusters/prod/controlplane.yaml"] = s.cluster.controlPlanePatch() + "  etcd: {extraArgs: {" + name + ": '1'}}\n"
	}
	s.push("the etcd flag " + name)
}

// awaitTry returns the first machine that tries a config.
func (s *scenario) awaitTry() (name string) {
	s.await("the try", func(state *clusterstate.State) bool {
		r := statetest.Alone(state).Rollout
		if r == nil || r.Phase != clusterstate.PhaseTried {
			return false
		}
		name = r.Machine
		return true
	})
	return name
}

func eachEtcdForm(t *testing.T, script func(*scenario)) {
	for contract, count := range map[string]int{"v1.13": 1, "v1.15": 3} {
		t.Run(fmt.Sprint(contract, "/", count), func(t *testing.T) { play(t, count, 1, script, withLiveEtcd(contract)) })
	}
}

func TestLiveEtcd_RestartsOneMemberAtATime(t *testing.T) {
	t.Parallel()
	eachEtcdForm(t, func(s *scenario) {
		boots := s.each(bootOf)
		s.commitEtcdFlag("valid")
		s.awaitReady()
		require.Len(s.t, s.having("valid"), s.cluster.count)
		require.Equal(s.t, boots, s.each(bootOf))
		require.Equal(s.t, s.cluster.count-1, s.fewestServing)
		tried := s.calls("config-try")
		require.Equal(s.t, "cp-1", tried[len(tried)-1], "the leader goes last")
	})
}

func TestLiveEtcd_PlanNamesTheRestart(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.apply(nil)
		s.commitEtcdFlag("valid")
		text := s.applyPlanText()
		require.Regexp(s.t, "restarts? (its )?etcd", text)
		require.Contains(s.t, text, "cp-1 has the only etcd member, so the Kubernetes API is down")
		require.NotContains(s.t, text, "drain")
		s.apply(nil)
	}, withLiveEtcd("v1.15"), withoutAgent)
}

func TestLiveEtcd_RollsBackBadFlag(t *testing.T) {
	t.Parallel()
	eachEtcdForm(t, func(s *scenario) {
		start := time.Now()
		s.commitEtcdFlag(model.FlagStopsEtcd)
		stopped := s.awaitRollback()
		require.Less(s.t, time.Since(start), 5*time.Minute, "it does not wait for the try to expire")
		s.awaitStatus(stopped.Machine, "^RolloutStopped: .* was rolled back: .*etcd")
		s.sleep(15 * time.Minute)
		require.Empty(s.t, s.having(model.FlagStopsEtcd))
		require.Equal(s.t, []string{stopped.Machine}, s.calls("config-try"))

		s.commitEtcdFlag("valid")
		s.awaitReady()
		require.Empty(s.t, s.calls("reboot"))
	})
}

func TestLiveEtcd_ExpiredTryRestartsEtcdAgain(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.commitEtcdFlag(model.FlagStopsEtcd)
		s.awaitTry()
		s.locked(func() { s.w.bucketDown = true })
		s.restartAgent()
		s.locked(func() { s.w.bucketDown = false })
		s.awaitRollback()
		require.Empty(s.t, s.having(model.FlagStopsEtcd))
		require.Equal(s.t, 2, s.fewestServing)
	}, withLiveEtcd("v1.15"))
}

func TestLiveEtcd_PausedTryExpiresBeforeAnotherMemberStops(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		fewest := 3
		s.eachSecond(func() {
			running := 0
			for _, m := range s.cluster.c.Machines {
				if m.Up() && m.Service == "Running" {
					running++
				}
			}
			fewest = min(fewest, running)
		})
		s.commitEtcdFlag("valid")
		s.pauseMachine(s.awaitTry())
		s.sleep(4 * time.Minute) // The reboot would last until the try expires.
		s.awaitOperation(s.signAction("reboot", "cp-1", ""), clusterstate.OperationCompleted)
		s.sleep(15 * time.Minute)
		s.locked(func() { require.Equal(s.t, 2, fewest) })
		require.Equal(s.t, []string{"cp-1", "cp-3"}, s.having("valid"))
	}, withLiveEtcd("v1.15"))
}

func TestLiveEtcd_KeepsTheQuorum(t *testing.T) {
	t.Parallel()
	for want, prepare := range map[string]func(*scenario){
		"only while etcd is healthy": func(s *scenario) { s.die("cp-3") },
		"etcd has two voters":        (*scenario).twoVoters,
	} {
		t.Run(want, func(t *testing.T) {
			play(t, 3, 0, func(s *scenario) {
				prepare(s)
				s.commitEtcdFlag("valid")
				s.awaitStatus("cp-2", "^ChangePending: .*"+want)
				s.sleep(time.Hour)
				require.Empty(s.t, s.having("valid"))
			}, withLiveEtcd("v1.15"), unreported)
		})
	}
}

func TestLiveEtcd_RepairsALostQuorum(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
			s.patchByHand(s.machine(name), etcdFlag(model.FlagStopsEtcd))
		}
		s.sleep(10 * time.Minute)
		s.awaitReady()
		require.Empty(s.t, s.having(model.FlagStopsEtcd))
		require.Empty(s.t, s.calls("reboot"))
	}, withLiveEtcd("v1.13"), unreported)
}

func TestLiveEtcd_BadFlagIsNotConfirmedWithoutAQuorum(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.locked(func() {
			for _, m := range s.cluster.c.Machines {
				m.PowerCycle()
				m.TouchedAt = time.Now()
				m.Partitioned = true
				// Without a quorum, Talos reports etcd as unhealthy and defines no static pod.
				m.Misread = func(o *talos.Observation) {
					o.StaticPods = []talos.StaticPod{{Name: "kube-apiserver"}}
					for n := range o.Services {
						if o.Services[n].ID == "etcd" {
							o.Services[n].Healthy = fact.No
						}
					}
				}
			}
		})
		s.sleep(15 * time.Minute)
		s.commitEtcdFlag(model.FlagStopsEtcd)
		s.sleep(30 * time.Minute)
		require.NotEmpty(s.t, s.calls("config-try"))
		require.Empty(s.t, s.having(model.FlagStopsEtcd))
	}, withLiveEtcd("v1.15"), unreported)
}

func TestLiveEtcd_FullEtcdGetsLargerQuota(t *testing.T) {
	t.Parallel()
	eachEtcdForm(t, func(s *scenario) {
		s.fill(99)
		s.awaitCluster(map[bool]string{false: `setting cluster\.etcd\.`, true: "of EtcdMemberConfig"}[s.cluster.hasEtcdDocuments()])
		s.raiseQuota()
		require.Len(s.t, s.calls("config-try"), s.cluster.count)
		require.Empty(s.t, s.calls("reboot"))
	})
}

// An API server that starts during an alarm crashes until the alarm ends, whatever its config.
func TestLiveEtcd_FullEtcdGetsLargerQuotaWhileAPIServersCrash(t *testing.T) {
	t.Parallel()
	eachEtcdForm(t, func(s *scenario) {
		s.fill(99)
		s.locked(func() {
			for _, m := range s.cluster.c.Machines {
				m.PowerCycle()
				m.TouchedAt = time.Now()
			}
		})
		s.sleep(15 * time.Minute)
		s.raiseQuota()
		require.Len(s.t, s.calls("config-try"), s.cluster.count)
	})
}

func TestLiveEtcd_JoinerStartsWithACorrectedFlag(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.cluster.count = 3
		s.locked(func() {
			for _, name := range []string{"cp-2", "cp-3"} {
				s.want(s.cluster, name, schema.RoleControlPlane, true)
				s.machine(name).Version = "v1.15.0"
			}
		})
		s.commitEtcdFlag(model.FlagStopsEtcd)
		s.awaitStatus("cp-1", "etcd fails on cp-2")
		s.commit("")
		s.awaitReady()
		require.Empty(s.t, s.calls("reboot"))
	}, withLiveEtcd("v1.15"), unreported)
}

func TestLiveEtcd_ClosedPortHoldsARestart(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.closeEtcd()
		s.push("no annotation")
		s.requireResult(clusterstate.ResultSuccess)
		op := s.awaitOperation(s.signEtcdRotation(), clusterstate.OperationPaused)
		require.Contains(s.t, display.Text(op.Failure), heldByFirewall)
		s.control(s.cluster, op, false, "")
		s.awaitOperation(op.Name, clusterstate.OperationCancelled)

		s.fleet.bad["clusters/prod/controlplane.yaml"] += "---\n" + s.cluster.etcdPatch("valid: '1'")
		s.push("an etcd flag")
		require.Regexp(s.t, "does not restart etcd on cp-., because "+heldByFirewall+".*revert the change to etcd", s.messagesAfterWork())
		require.Empty(s.t, s.having("valid"))
	}, withLiveEtcd("v1.15"), unreported)
}

// watchDown returns a function that names the machines that the state has reported as down since the call.
func (s *scenario) watchDown() func() []string {
	down := map[string]bool{}
	s.eachSecond(func() {
		for name, m := range s.w.stateOf("prod").Machines {
			if !m.DownSince.IsZero() {
				down[name] = true
			}
		}
	})
	return func() (names []string) {
		s.locked(func() { names = slices.Sorted(maps.Keys(down)) })
		return names
	}
}

func TestLiveEtcd_RestartIsNoFault(t *testing.T) {
	t.Parallel()
	eachEtcdForm(t, func(s *scenario) {
		down := s.watchDown()
		s.commitEtcdFlag("valid")
		s.awaitReady()
		require.Empty(s.t, down())

		s.commitEtcdFlag(model.FlagStopsEtcd)
		failed := s.awaitRollback().Machine
		require.Contains(s.t, down(), failed)
	})
}
