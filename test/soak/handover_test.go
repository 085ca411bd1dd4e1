package soak

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

func withElection(s *scenario) { s.cluster.c.Plugins = true }

var fatalManagers = []hurting{
	{"config", func(s *scenario, flag string) {
		s.commit("cluster: {controllerManager: {extraArgs: {" + flag + ": x}}}")
	}, func(s *scenario, _ string) { s.commit("") }},
	{"Talos", (*scenario).hurtingUpgrade, func(s *scenario, _ string) { s.bump("v1.13.8", "v1.36.2") }},
	{"Kubernetes", func(s *scenario, flag string) {
		s.locked(func() { s.cluster.c.HurtingImages["registry.k8s.io/kube-controller-manager:v1.36.3"] = flag })
		s.bump("v1.13.6", "v1.36.3")
	}, func(s *scenario, _ string) { s.bump("v1.13.6", "v1.36.4") }},
}

func (s *scenario) requireWorkingManager() {
	s.t.Helper()
	s.sleep(time.Hour)
	s.locked(func() {
		leader := s.cluster.c.Leader()
		require.True(s.t, leader != nil && !leader.ManagerIsFatal(), "no controller manager works")
		require.Zero(s.t, s.cluster.c.LeaderOverlaps())
	})
	require.Equal(s.t, clusterstate.ResultFailure, s.read().Sync.Result, s.read().Sync.Message)
}

func TestHandover_KeepsTheLastWorkingManager(t *testing.T) {
	t.Parallel()
	for _, h := range fatalManagers {
		t.Run(h.name, func(t *testing.T) {
			t.Parallel()
			play(t, 3, 0, func(s *scenario) {
				h.commit(s, model.FlagStopsManager)
				s.requireWorkingManager()
				require.Equal(t, "ControllerManagerUnproved", s.read().Sync.Reason)
				h.revert(s, "")
				s.requireSuccess()
			}, withElection, unreported)
		})
	}
}

func TestHandover_FailedReadDoesNotEndTheStop(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		fatalManagers[0].commit(s, model.FlagStopsManager)
		s.awaitCluster("ControllerManagerUnproved")
		s.locked(func() { s.cluster.c.WorkloadsDown = "timeout" })
		s.requireWorkingManager()
		require.Len(t, s.having(model.FlagStopsManager), 2)
	}, withElection, unreported)
}

func TestHandover_GoodChangeRaisesNoAlarm(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.w.monitor.reports.faultFree = true
		for patch := 7; patch < 13; patch++ {
			s.bump(fmt.Sprint("v1.13.", patch), "v1.36.2")
			s.requireSuccess()
		}
		require.Positive(t, s.cluster.c.Releases, "the last control plane never led")
		require.Zero(t, s.cluster.c.LeaderOverlaps())
		s.sleep(time.Minute)
		require.Nil(t, s.state().Handover)
	}, withElection)
}

func TestHandover_UnreadableLeaseWaitsAndStops(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.locked(func() { s.cluster.c.FailLeaseReads("timeout") })
		fatalManagers[0].commit(s, "harmless")
		s.await("the handover", func(state *clusterstate.State) bool { return state.Handover != nil })
		s.sleep(9 * time.Minute)
		require.Equal(t, clusterstate.ResultPending, s.read().Sync.Result)
		s.sleep(2 * time.Minute)
		require.Equal(t, "ControllerManagerUnproved", s.read().Sync.Reason)
		require.Contains(t, s.read().Sync.Message, "cannot be read")
		require.Len(t, s.calls("config-try"), 2)

		s.locked(func() { s.cluster.c.FailLeaseReads("") })
		s.sleep(10 * time.Minute)
		s.requireSuccess()
	}, withElection, unreported)
}

// leaderLast returns the control planes, ending with the one whose controller manager leads.
func (s *scenario) leaderLast() []string {
	var leader string
	s.locked(func() { leader = s.cluster.c.Leader().Name })
	return append(slices.DeleteFunc([]string{"cp-1", "cp-2", "cp-3"}, func(name string) bool { return name == leader }), leader)
}

func TestHandover_LeaseHolderIsNotLast(t *testing.T) {
	t.Parallel()
	for _, h := range fatalManagers {
		t.Run(h.name, func(t *testing.T) {
			t.Parallel()
			play(t, 3, 0, func(s *scenario) {
				s.requireApplied(clusterstate.ResultSuccess, "")
				holder, action := "cp-3", "config-try"
				switch h.name {
				case "Talos":
					holder, action = "cp-1", "install" // It leads etcd.
					s.bump("v1.13.7", "v1.36.2")
				case "Kubernetes":
					action = "set-image"
					s.bump("v1.13.6", "v1.36.3")
				default:
					h.commit(s, "harmless")
				}
				s.locked(func() { s.machine(holder).TakeManagerLease() })
				s.requireApplied(clusterstate.ResultSuccess, "")
				require.False(t, s.stopped, "the contract does not depend on the order")
				require.Equal(t, holder, slices.Compact(s.calls(action))[1])
			}, withElection, withoutAgent)
		})
	}
}

func TestHandover_SignedOperations(t *testing.T) {
	t.Parallel()
	for _, action := range []string{"upgrade", "reboot"} {
		for _, flag := range []string{model.FlagStopsManager, "harmless"} {
			t.Run(action+"/"+flag, func(t *testing.T) {
				t.Parallel()
				play(t, 3, 0, func(s *scenario) {
					sign := func(name, more string) string { return s.signUpgrade(s.cluster, name, more) }
					switch {
					case action == "reboot":
						sign = func(name, more string) string { return s.signAction(action, name, more) }
						s.commit("cluster: {controllerManager: {extraArgs: {" + flag + ": x}}}\n" + fileWith("valid"))
					case flag == "harmless":
						s.bump("v1.13.7", "v1.36.2")
					default:
						s.hurtingUpgrade(flag)
					}
					s.sleep(2 * time.Minute)
					order := s.leaderLast()
					s.awaitOperation(sign(order[0], ""), clusterstate.OperationCompleted)
					s.awaitOperation(sign(order[1], ""), clusterstate.OperationCompleted)
					last := sign(order[2], "")
					if flag == "harmless" {
						s.awaitOperation(last, clusterstate.OperationCompleted)
						require.Equal(t, 1, s.cluster.c.Releases)
						require.Zero(t, s.cluster.c.LeaderOverlaps())
						return
					}
					require.Contains(t, display.Text(s.awaitOperation(last, clusterstate.OperationPaused).Message), "the last working one")
					s.sleep(10 * time.Minute)
					require.NotContains(t, s.calls("reboot"), order[2])
					require.NotContains(t, s.having(flag), order[2], "a power cut would apply a staged config")
				}, withElection, manualReboots, unreported)
			})
		}
	}
}

func TestHandover_SkipGates(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.bump("v1.13.7", "v1.36.2")
		s.sleep(2 * time.Minute)
		for _, name := range s.leaderLast() {
			s.awaitOperation(s.signUpgrade(s.cluster, name, "    skipGates: true\n"), clusterstate.OperationCompleted)
		}
		require.Zero(t, s.cluster.c.Releases)
	}, withElection, manualReboots)
}

func TestHandover_AgentKilled(t *testing.T) {
	t.Parallel()
	atEachPoint(t, "a controller manager that stops when it leads", 5, func(t *testing.T, point int) (killed bool) {
		play(t, 3, 0, func(s *scenario) {
			first := s.hosts[0].process
			s.locked(func() {
				s.w.onWrite = func(state *clusterstate.State) {
					if state.Handover != nil {
						s.w.onWrite = nil
						killAtEffect(first, point)
					}
				}
			})
			fatalManagers[0].commit(s, model.FlagStopsManager)
			s.awaitCluster("ControllerManagerUnproved")
			killed = first.isDead()
			require.Len(t, s.having(model.FlagStopsManager), 2)
		}, withElection, unreported)
		return killed
	})
}

func TestHandover_LastManagerIsNotStagedFirst(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		leader := s.leaderLast()[2]
		s.patchOnly(fileWith("good"), leader)
		s.fleet.bad["clusters/prod/controlplane.yaml"] = "cluster: {controllerManager: {extraArgs: {" + model.FlagStopsManager + ": x}}}"
		s.push("a fatal flag, and a file for the leader")
		s.requireWorkingManager()
		require.NotContains(s.t, s.having(model.FlagStopsManager), leader)
	}, withElection, withReboots("manual"))
}
