package soak

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/testing/crashmatrix"
	"ichor.maesh.dev/internal/testing/model"
	"ichor.maesh.dev/statefile"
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
	})
	require.Equal(s.t, statefile.ResultFailure, s.read().Sync.Result, s.read().Sync.Message)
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
		s.awaitStatus("cp-3", "^ControllerManagerUnproved")
		s.locked(func() { s.cluster.c.WorkloadsDown = "timeout" })
		s.requireWorkingManager()
		require.Equal(t, []string{"cp-1", "cp-2"}, s.having(model.FlagStopsManager))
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

func TestHandover_AgentKilled(t *testing.T) {
	t.Parallel()
	count, stride := crashmatrix.Of(t, "a controller manager that stops when it leads", crashmatrix.Modelled), 5
	if crashmatrix.Full() {
		stride = 1
	}
	for point, killed := 1, true; killed; point += stride {
		killed = false
		t.Run(fmt.Sprint(point), func(t *testing.T) {
			play(t, 3, 0, func(s *scenario) {
				first := s.hosts[0].process
				s.locked(func() {
					s.w.onWrite = func(state *statefile.State) {
						if state.Handover != nil {
							s.w.onWrite = nil
							killAtEffect(first, point)
						}
					}
				})
				fatalManagers[0].commit(s, model.FlagStopsManager)
				s.awaitStatus("cp-3", "^ControllerManagerUnproved")
				killed = first.isDead()
				require.Equal(t, []string{"cp-1", "cp-2"}, s.having(model.FlagStopsManager))
			}, withElection, unreported)
		})
		if killed {
			count.Found(stride)
			count.Killed(1, 1)
		}
	}
}
