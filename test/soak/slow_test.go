package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

func slowMachines(s *scenario) { s.w.slowdown, s.cluster.c.Slowdown = slowdown, slowdown }

func TestRandomHistoriesOfSlowMachines(t *testing.T) {
	t.Parallel()
	options := Options{Slow: true, Strict: true}
	for _, seed := range []uint64{1, 2} {
		result := history(t, seed, sharedKeys(t), options)
		require.False(t, result.Failed(), "%q %q; replay it with: %s", result.Broken, result.Unsettled, command(seed, options))
		if testing.Short() {
			break
		}
	}
}

func TestSlow_BootstrapIsSentOnce(t *testing.T) {
	t.Parallel()
	for name, interfere := range map[string]func(*scenario){
		"accepted":    func(*scenario) {},
		"answer lost": func(s *scenario) { s.hosts[0].link(s.machine("cp-1").IP).lose = 2 },
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 0, func(s *scenario) { require.Equal(s.t, []string{"cp-1"}, s.calls("bootstrap")) }, slowMachines, interfere)
		})
	}
}

// No step of these procedures may wait for a person, although each exceeds Ichor's timeouts.
func TestSlow_LateMachineNeedsNoOperator(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(*scenario) string{
		"reboot": func(s *scenario) string {
			defer s.push("a reboot")
			return s.sign(s.cluster.c, nodeBody(s.machine("w-1"), schema.ActionReboot, ""), false, 2*time.Hour)
		},
		"upgrade": func(s *scenario) string {
			s.cluster.versions = versions{"v1.13.7", "v1.36.2"}
			return s.signUpgrade(s.cluster, "w-1", "")
		},
	} {
		for _, step := range []string{"away", "booting"} {
			t.Run(name+"/"+step, func(t *testing.T) {
				play(t, 1, 1, func(s *scenario) {
					s.locked(func() { s.machine("w-1").Delays[step] = 30 * time.Minute })
					op := start(s)
					s.awaitOperation(op, clusterstate.OperationPaused)
					s.awaitOperation(op, clusterstate.OperationCompleted)
					s.awaitReady()
					require.Len(s.t, s.calls("reboot"), 1)
					require.Empty(s.t, s.each(cordonOf))
				}, manualReboots)
			})
		}
	}
}

func TestSlow_Upgrade(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		s.locked(func() { s.machine("w-1").Delays[model.DelayPull] = 15 * time.Minute })
		s.bump("v1.14.1", "v1.36.3")
		s.until(6*time.Hour, func() bool { return s.each(s.cluster.behind) == "" })
		s.awaitUpgraded()
		require.Len(s.t, s.calls("install"), 4)
		require.Empty(s.t, s.journal("remove-member", "reset-ephemeral"))
	}, slowMachines)
}

func TestBootstrap_WaitsForLiveCorrectionOfFailedPull(t *testing.T) {
	t.Parallel()
	const etcdImage = "etcd:v3.6.12"
	play(t, 1, 0, func(s *scenario) { require.Equal(s.t, []string{"cp-1"}, s.calls("config-confirm")) }, func(s *scenario) {
		s.cluster.c.Images[etcdImage] = model.ImageMissing
		go func() {
			time.Sleep(10 * time.Minute)
			s.commit("machine: {registries: {mirrors: {mirror.example.com: {endpoints: ['https://10.0.0.5']}}}}")
			if s.until(time.Hour, func() bool { return len(s.having("mirror.example.com")) > 0 }) {
				s.locked(func() { clear(s.cluster.c.Images) })
			}
		}()
	})
}

func TestResume_DoesNotWaitForWholeRollout(t *testing.T) {
	t.Parallel()
	play(t, 1, 3, func(s *scenario) {
		s.locked(func() { s.hosts[0].link(s.machine("w-3").IP).mode = "refused" })
		op := s.sign(s.cluster.c, nodeBody(s.machine("w-3"), schema.ActionReboot, ""), false, 2*time.Hour)
		s.push("a reboot")
		s.awaitOperation(op, clusterstate.OperationPaused)
		s.heal()
		s.commit(fileWith("valid"))
		s.await("the first reboot", func(state *clusterstate.State) bool {
			return statetest.Alone(state).Rollout != nil && statetest.Alone(state).Rollout.Phase == "reboot"
		})
		s.control(s.cluster, s.state().Operations[0], true, "")
		s.awaitOperation(op, clusterstate.OperationCompleted)
		require.Equal(s.t, []string{"cp-1", "w-3"}, s.calls("reboot"))
	})
}

func TestSlow_ChangeBeforeTheBootstrapIsNotBlamedForEtcd(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		s.await("the first configs", func(state *clusterstate.State) bool {
			return state.Machines["w-1"] != nil && state.Machines["w-1"].ConfigSentTo != ""
		})
		s.forbidStops(func(*clusterstate.State) {})
		s.pushLive()
		s.awaitReady()
	}, slowMachines, beforeReady, unreported)
}
