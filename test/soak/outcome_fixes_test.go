package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

// requireSuccess requires that the newest commit succeeds without being shown as failed first.
// A wrong outcome may last for only one pass, so it reads every state. The hooks run under the world's lock.
func (s *scenario) requireSuccess(hooks ...func()) {
	s.t.Helper()
	var outcome clusterstate.CommitOutcome
	for start := time.Now(); outcome.Result != clusterstate.ResultSuccess; {
		for before, since := s.w.monitor.lastWrite(), time.Now(); s.w.monitor.lastWrite().Equal(before) && time.Since(since) < time.Second; {
			s.sleep(20 * time.Millisecond)
		}
		for _, hook := range hooks {
			s.locked(hook)
		}
		outcome = s.read().OutcomeOf(s.w.git.Tip())
		require.NotEqual(s.t, clusterstate.ResultFailure, outcome.Result, "%s: %s", outcome.Reason, outcome.Message)
		require.Less(s.t, time.Since(start), 2*time.Hour, "it stays %v", outcome)
	}
}

func TestOutcome_FixOfUpgradeCheckIsNotFailed(t *testing.T) {
	t.Parallel()
	for name, patch := range map[string]string{"API server": removedGate, "kubelet": removedFlag} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 1, func(s *scenario) {
				s.upgradeFrom134()
				s.awaitCluster("^UpgradeCheckFailed")
				s.commit("")
				s.requireSuccess()
			}, acceptedAt135(patch))
		})
	}
}

func TestOutcome_FixOfImagePullIsNotFailed(t *testing.T) {
	t.Parallel()
	for name, to := range map[string]versions{"Talos": {"v1.13.7", "v1.36.2"}, "Kubernetes": {"v1.13.6", "v1.36.3"}} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 0, func(s *scenario) {
				s.breakImage(":v1.13.7", model.ImageMissing)
				s.breakImage(":v1.36.3", model.ImageMissing)
				s.bump(to.talos, to.kubernetes)
				s.awaitCluster("^ImagePullFailed")
				s.commit("machine: {sysctls: {vm.swappiness: '1'}}")
				s.sleep(5 * time.Minute)
				require.Equal(s.t, "ImagePullFailed", s.read().Sync.Reason, "a change that does not help fails too")

				s.commit("machine: {registries: {mirrors: {mirrored.example.com: {endpoints: ['https://mirror.example.com']}}}}")
				s.requireSuccess(func() {
					if s.machine("cp-1").Active.Has("mirrored.example.com") {
						clear(s.cluster.c.Images)
					}
				})
			})
		})
	}
}

func TestOutcome_FixOfManifestIsNotFailed(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.commit("cluster: {proxy: {extraArgs: {" + model.SettingStopsWorkload + ": a}}}")
		s.awaitCluster("^ManifestSyncFailed")
		s.commit("")
		s.requireSuccess()
	})
}

func TestOutcome_FixOfRolloutIsNotFailed(t *testing.T) {
	t.Parallel()
	for _, spoiled := range []string{model.FlagStopsAPIServer, model.SettingRefused, model.SettingLocksOut} {
		t.Run(spoiled, func(t *testing.T) {
			play(t, 3, 0, func(s *scenario) {
				s.cluster.spoiled = spoiled
				s.push("a mistake")
				outcome, _ := s.settled(s.w.git.Tip())
				require.Equal(s.t, clusterstate.ResultFailure, outcome.Result)
				s.cluster.spoiled = ""
				s.pushLive()
				s.requireSuccess()
			})
		})
	}
}

func TestOutcome_FixOfGateIsNotFailed(t *testing.T) {
	t.Parallel()
	for name, fix := range map[string]func(*scenario){
		"corrected": func(s *scenario) {
			s.declare(`gates: [{name: db, resource: {apiVersion: apps/v1, kind: StatefulSet}, expr: "self.status.healthy"}]`)
		},
		"change reverted": func(s *scenario) { s.commit("") },
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 1, func(s *scenario) {
				s.setDatabase("healthy: true")
				s.declare(databaseGate)
				s.commit(fileWith("valid"))
				s.awaitCluster("^GateError")
				fix(s)
				s.requireSuccess()
			})
		})
	}
}
