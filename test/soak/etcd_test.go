package soak

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

// fill makes etcd reach its quota, with the given percentage in use.
func (s *scenario) fill(percent int64) {
	s.locked(func() {
		m := s.machine("cp-1")
		m.Etcd.Fill(m.Quota(), m.Quota()/100*percent)
	})
	s.await("the alarm", func(state *clusterstate.State) bool { return readout.Of(state.Ready).Reason == "EtcdNoSpace" })
}

// raiseQuota commits the quota that the status names, and disarms the alarm when the status says so.
func (s *scenario) raiseQuota() {
	s.t.Helper()
	s.raiseQuotaAndDisarm()
	s.awaitReady()
}

func (s *scenario) raiseQuotaAndDisarm() {
	s.t.Helper()
	s.seeToQuota(s.cluster, s.state())
	require.NotEmpty(s.t, s.cluster.quota, statetest.Message(s.state().Ready))
	s.await("the new quota", func(state *clusterstate.State) bool {
		if s.cluster.count > 1 { // While a sole member reboots, nothing reports the alarm.
			require.Contains(s.t, statetest.Message(state.Ready), "NOSPACE")
		}
		return strings.Contains(statetest.Message(state.Ready), "'ichor etcd disarm ")
	})
	require.Empty(s.t, s.calls("disarm-alarms"))
	s.sign(s.cluster.c, nodeBody(s.machine("cp-1"), schema.ActionEtcdDisarm, ""), false, time.Hour)
	s.push("disarm")
}

func TestFullEtcd_GetsLargerQuota(t *testing.T) {
	t.Parallel()
	for controlPlanes, reboots := range map[int][]string{1: {"cp-1"}, 3: {"cp-2", "cp-3", "cp-1"}} {
		play(t, controlPlanes, 1, func(s *scenario) {
			s.fill(99)
			s.raiseQuota()
			require.Equal(t, reboots, s.calls("reboot"))
		})
	}
}

func TestFullEtcd_RepairOvertakesOtherWork(t *testing.T) {
	t.Parallel()
	onWorker := func(phase string) func(*clusterstate.State) bool {
		return func(state *clusterstate.State) bool {
			return statetest.Alone(state).Rollout != nil && statetest.Alone(state).Rollout.Machine == "w-1" && statetest.Alone(state).Rollout.Phase == clusterstate.RolloutPhase(phase)
		}
	}
	for name, c := range map[string]struct {
		start func(*scenario)
		until func(*clusterstate.State) bool
	}{
		"a try":    {func(s *scenario) { s.pushLive() }, onWorker("tried")},
		"a drain":  {func(s *scenario) { s.pushReboot() }, onWorker("drain")},
		"a reboot": {func(s *scenario) { s.pushReboot() }, onWorker("reboot")},
		"an upgrade": {func(s *scenario) { s.cluster.versions = upgradePath[1]; s.push("an upgrade") },
			func(state *clusterstate.State) bool { return state.Upgrade != nil && state.Upgrade.Done > 0 }},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 3, 2, func(s *scenario) {
				c.start(s)
				s.await(name, c.until)
				s.fill(99)
				s.await("the remedy", func(state *clusterstate.State) bool {
					return readout.Of(state.Ready).Reason == "EtcdNoSpace" && state.Lock == nil
				})
				s.raiseQuota()
				s.await("the rest", func(*clusterstate.State) bool { return len(s.unsettledCluster(s.cluster)) == 0 })
			})
		})
	}
}

func TestFullEtcd_RepairWaitsUntilATryReverts(t *testing.T) {
	t.Parallel()
	for name, patch := range map[string]string{"harmful": kubeletFlag(model.FlagStopsKubelet), "harmless": kubeletFlag("valid")} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			play(t, 3, 0, func(s *scenario) {
				s.commit(patch)
				s.awaitCallTo("config-try", "cp-1")
				s.fill(99)
				s.seeToQuota(s.cluster, s.state())
				s.awaitCallTo("config-stage", "cp-2")
				s.locked(func() { require.Nil(t, s.machine("cp-1").BeforeTry) })
				require.Empty(t, s.calls("config-confirm"), "a try cannot be verified during an alarm")
			})
		})
	}
}

func TestEtcdFaults_PrintedRemediesWork(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		s.locked(func() {
			m := s.machine("cp-3")
			m.Etcd.Remove(m.Member)
			m.TouchedAt = time.Now()
		})
		s.awaitStatus("cp-3", "^MemberRemoved: .*one more failure loses quorum")
		s.fill(10)
		require.Empty(t, s.converge(patience))
		require.Equal(t, []string{"cp-3"}, s.calls("reset-ephemeral"))
		require.ElementsMatch(t, []string{"cp-1", "cp-2"}, s.calls("defragment"))
		require.Len(t, s.calls("disarm-alarms"), 1)
	})
}

func TestFullEtcd_DoesNotWaitForFrozenNode(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.locked(func() { s.machine("w-1").Node.NotReady = "KubeletNotReady: runtime is down" })
		s.awaitStatus("w-1", "NotReady")
		s.fill(10)
		name := s.sign(s.cluster.c, nodeBody(s.machine("w-1"), schema.ActionReboot, "    skipDrain: true\n"), false, time.Hour)
		s.push("a reboot")
		s.await("the reboot", func(state *clusterstate.State) bool {
			return len(state.Operations) == 1 && state.Operations[0].Phase == clusterstate.OperationCompleted
		})
		state := s.state()
		require.Contains(t, display.Text(state.Operations[0].Message), "and is running", name)
		require.False(t, readout.Of(state.Machines["w-1"].Ready).Status)
	})
}

func TestEtcdSizes_DoNotWriteState(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.sleep(5 * time.Minute)
		before := s.w.monitor.lastWrite()
		for n := range int64(60) {
			s.locked(func() { s.machine("cp-1").Etcd.Fill((100+10*n)<<20, (50+n)<<20) })
			s.sleep(15 * time.Second)
		}
		require.Equal(t, before, s.w.monitor.lastWrite())
		require.Nil(t, s.state().Defragmentation)
	})
}

func TestDefragment_RunsOnSchedule(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.pushDefragment()
		s.sleep(time.Hour)
		require.Equal(t, []string{"cp-2", "cp-3", "cp-1"}, s.calls("defragment"))
		require.Equal(t, []string{"cp-1"}, s.calls("forfeit-leadership"))
		s.pushDefragment()
		s.await("the end of the schedule", func(state *clusterstate.State) bool { return state.Defragmentation == nil })
	})
}

func TestFullEtcd_TwoMembersGetAThird(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		s.cluster.count = 1
		s.remove(s.cluster, s.machine("cp-3"))
		s.push("the first of two removals")
		s.await("the removal", func(state *clusterstate.State) bool { return state.Machines["cp-3"].Removed && state.Lock == nil })
		s.fill(99)
		s.seeToQuota(s.cluster, s.state())
		s.await("the remedy", func(state *clusterstate.State) bool {
			return strings.Contains(statetest.Message(state.Ready), "approve a third control plane")
		})
		require.Empty(t, s.calls("reboot"))
		require.Empty(t, s.converge(patience))
		require.Len(t, s.calls("disarm-alarms"), 1)
	})
}

func TestFullEtcd_QuotaArrivesWithNewKeys(t *testing.T) {
	t.Parallel()
	for _, reboots := range []string{"automatic", "manual"} {
		t.Run("the first reboot is "+reboots, func(t *testing.T) {
			play(t, 3, 0, func(s *scenario) {
				s.fill(99)
				s.awaitCluster("^EtcdNoSpace")
				s.pushKeys(nodeKey, tpmKey)
				s.seeToQuota(s.cluster, s.state())
				if reboots == "manual" {
					s.powerCycleOnceStaged("cp-2")
					s.cluster.reboots = "automatic"
				}
				require.Empty(s.t, s.converge(patience))
				s.requireSlots(0, 1)
			}, withEncryptedState, withReboots(reboots))
		})
	}
}

func TestFullEtcd_InstalledMachineBootsWithThePrintedCommand(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.bump("v1.13.7", "v1.36.2")
		s.awaitCallTo("install", "cp-2")
		resume := s.observeWork(s.cluster, nil)
		s.sleep(3 * time.Minute)
		require.Equal(s.t, "v1.13.6", s.machine("cp-2").Version)
		s.fill(99)
		s.cluster.quota = "4294967296"
		resume()
		require.Empty(s.t, s.converge(patience))
	})
}

func TestFullEtcd_OffersNoRebootPastAGateOnceItCanBeDisarmed(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.setDatabase("ready: false")
		s.cluster.addRollout(databaseGate)
		s.fill(10)
		s.cluster.quota = "4294967296"
		s.push("a larger quota")
		s.awaitCluster("^EtcdNoSpace: .*'ichor etcd defrag cp-1.*'ichor node reboot cp-1 --skip-gates")
		s.awaitOperation(s.typed("ichor etcd defrag cp-1 --cluster prod"), clusterstate.OperationCompleted)
		s.awaitCluster("^EtcdNoSpace: .*'ichor etcd disarm cp-1")
		require.Empty(t, s.calls("reboot"))
	})
}

// Gates are not evaluated while reboots are manual, so only the signed reboot finds that one is closed.
func TestFullEtcd_SignedRebootAtAClosedGateIsReplaced(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.setDatabase("ready: false")
		s.cluster.addRollout(databaseGate)
		s.fill(99)
		s.cluster.quota = "4294967296"
		s.push("a larger quota")
		s.awaitCluster("^EtcdNoSpace: .*reboots are manual.*'ichor node reboot cp-1 --cluster prod'")
		first := s.typed("ichor node reboot cp-1 --cluster prod")
		s.awaitCluster("^EtcdNoSpace: .*gate db is closed.*'ichor operation cancel " + first + ".*'ichor node reboot cp-1 --skip-gates")
		s.awaitOperation(first, clusterstate.OperationPaused)
		s.sleep(5 * time.Minute)
		require.Regexp(t, "if the gate has opened.*'ichor operation resume .*'ichor node reboot cp-1 --skip-gates", s.read().Message)
		s.typed("ichor operation cancel " + first + " --cluster prod")
		s.awaitOperation(s.typed("ichor node reboot cp-1 --skip-gates --cluster prod"), clusterstate.OperationCompleted)
		s.awaitCluster("^EtcdNoSpace: .*'ichor etcd disarm cp-1")
		require.Equal(t, []string{"cp-1"}, s.calls("reboot"))
	}, manualReboots)
}

func TestFullEtcd_OffersNoRebootToEitherOfTwoMembers(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.approveReplacement()
		s.fill(99)
		s.cluster.quota = "4294967296"
		s.push("a larger quota")
		s.sleep(10 * time.Minute)
		require.Contains(t, s.read().Message, "approve a third control plane")
		require.NotContains(t, s.read().Message, "ichor node reboot")
	}, yearlyWindow)
}

func TestFullEtcd_RebootsBehindAFirewallOnTwoNetworks(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		r := &reader{scenario: s, able: map[string]func(){}}
		s.commit(privateFirewall())
		r.repair()
		fullEtcdAndClosedGate(r)
		rebooted := len(s.calls("reboot"))
		r.repair()
		require.ElementsMatch(t, []string{"cp-1", "cp-2", "cp-3"}, s.calls("reboot")[rebooted:])
	}, onTwoNetworks)
}

func TestFullEtcd_RolloutStartsWithAMemberBelowItsQuota(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.fill(85)
		s.awaitOperation(s.typed("ichor etcd defrag cp-2 --cluster prod"), clusterstate.OperationCompleted)
		s.setDatabase("ready: false")
		s.cluster.addRollout(databaseGate)
		s.cluster.quota = "4294967296"
		s.push("a larger quota")
		s.awaitCluster("^EtcdNoSpace: .* on cp-1, cp-3; .*'ichor node reboot cp-2 --skip-gates")
	})
}

func TestFullEtcd_OffersToCorrectAMistypedGate(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.setDatabase("ready: true")
		s.cluster.addRollout(strings.Replace(databaseGate, "status.ready", "status.redy", 1))
		s.fill(99)
		s.cluster.quota = "4294967296"
		s.push("a larger quota")
		s.awaitCluster("^EtcdNoSpace: .*if the gate is wrong, correct spec.rollout.*--skip-gates")
		s.cluster.rollout = strings.Replace(s.cluster.rollout, "redy", "ready", 1)
		s.push("the correction")
		s.awaitCluster("^EtcdNoSpace: .*'ichor etcd disarm cp-1")
	})
}
