package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

const (
	localTimeServer = "time.example.com"
	stalledImage    = "etcd:v3.6.12"
)

// stall is a first bring-up whose etcd does not start.
type stall struct {
	name string
	// quoted is Talos's reason, and edit the start of the remedy.
	quoted, edit string
	cause        func(*scenario)
	// correct changes the files, and does not push them.
	correct func(*scenario)
}

var addressStall = stall{"address", "Waiting for etcd spec", "change spec.network",
	func(s *scenario) { s.cluster.network = overlappingNetwork },
	func(s *scenario) { s.cluster.network = correctedNetwork }}

var stalls = []stall{
	addressStall,
	{"time", "time is not in sync yet", "set a time server",
		func(s *scenario) {
			for _, m := range s.cluster.c.Machines {
				m.OnlyTimeServer = localTimeServer
			}
		},
		func(s *scenario) {
			s.fleet.bad["clusters/prod/all.yaml"] = "machine: {time: {servers: [" + localTimeServer + "]}}"
		}},
	{"image", "failed to pull image", "correct the etcd image or the registry",
		func(s *scenario) { s.cluster.c.Images[stalledImage] = model.ImageMissing },
		func(s *scenario) {
			s.fleet.bad["clusters/prod/all.yaml"] = "machine: {registries: {mirrors: {mirror.example.com: {endpoints: ['https://10.0.0.5']}}}}"
			s.locked(func() {
				s.w.onWrite = func(*clusterstate.State) {
					if s.machine("cp-1").Active.Has("mirror.example.com") {
						clear(s.cluster.c.Images)
					}
				}
			})
		}},
}

func (s *scenario) awaitBootstrapFailure() string {
	s.t.Helper()
	s.await("BootstrapFailed", func(state *clusterstate.State) bool { return readout.Of(state.Ready).Reason == "BootstrapFailed" })
	return statetest.Message(s.state().Ready)
}

func (s *scenario) requireOneEtcd() {
	s.t.Helper()
	s.locked(func() { require.Len(s.t, s.cluster.c.Etcds, 1) })
	require.Zero(s.t, s.state().Bootstrap.Wait)
	require.Empty(s.t, s.state().InitialNetworks)
}

func TestStalledBootstrap_CorrectionNeedsNoCNI(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.awaitBootstrapFailure()
		addressStall.correct(s)
		s.push("the correction")
		s.sleep(25 * time.Minute)
		require.Equal(s.t, []string{"cp-1", "w-1"}, s.calls("config-confirm"))
		s.locked(func() { s.cluster.c.InstallCNIAfter = 0 })
		s.requireSuccess()
		s.requireOneEtcd()
	}, beforeReady, addressStall.cause, func(s *scenario) { s.cluster.c.InstallCNIAfter = 24 * time.Hour })
}

func TestStalledBootstrap_AgentSendsTheCorrection(t *testing.T) {
	t.Parallel()
	for _, c := range stalls {
		t.Run(c.name, func(t *testing.T) {
			play(t, 3, 1, func(s *scenario) {
				require.Regexp(s.t, "cp-1.*"+c.quoted, s.awaitBootstrapFailure())
				require.Less(s.t, time.Since(epoch), 15*time.Minute)
				alternates := s.until(3*time.Minute, func() bool { return readout.Of(s.state().Ready).Reason != "BootstrapFailed" })
				require.False(s.t, alternates, statetest.Message(s.state().Ready))

				c.correct(s)
				s.push("the correction")
				s.sleep(time.Minute)
				require.NotEqual(s.t, clusterstate.ResultFailure, s.read().Sync.Result, s.read().Sync.Message)
				s.requireSuccess()
				s.requireOneEtcd()
			}, beforeReady, c.cause)
		})
	}
}

func TestStalledBootstrap_ApplySendsTheCorrection(t *testing.T) {
	t.Parallel()
	for _, c := range stalls {
		t.Run(c.name, func(t *testing.T) {
			play(t, 3, 1, func(s *scenario) {
				s.requireApplied(clusterstate.ResultFailure, "BootstrapFailed")
				require.Less(s.t, time.Since(epoch), 15*time.Minute)
				c.correct(s)
				s.push("the correction")
				if c.name == "image" {
					s.apply(nil)
					require.True(s.t, s.stopped, "the plan cannot list the reboots that restart the other members' failed services")
				}
				s.requireApplied(clusterstate.ResultSuccess, "")
				s.requireOneEtcd()
			}, withoutAgent, c.cause)
		})
	}
}

// A new cluster's Nodes are not Ready until it has a CNI, so the correction cannot wait for that.
func TestStalledBootstrap_CorrectionNeedsNoReadyMachine(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.awaitBootstrapFailure()
		s.locked(func() { s.machine("cp-1").Unmet = "nodeReady: node is not ready" })
		s.sleep(time.Minute)
		addressStall.correct(s)
		s.push("the correction")
		s.await("the stored correction", func(state *clusterstate.State) bool {
			return state.InitialNetworks == "" && len(s.cluster.c.Etcds) == 1
		})
		require.ElementsMatch(s.t, []string{"cp-1", "w-1"}, s.calls("config-confirm"))
	}, beforeReady, unreported, addressStall.cause)
}

func TestStalledBootstrap_CorrectionPrecedesTheRepeat(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.requireApplied(clusterstate.ResultFailure, "BootstrapFailed")
		s.locked(func() { s.machine("cp-1").PowerCycle() })
		s.sleep(2 * time.Minute)
		addressStall.correct(s)
		s.push("the correction")
		s.requireApplied(clusterstate.ResultSuccess, "")
		require.Equal(s.t, []string{"bootstrap cp-1", "config-confirm cp-1", "bootstrap cp-1"}, s.journal("bootstrap", "config-confirm"))
	}, withoutAgent, addressStall.cause)
}

func TestStalledBootstrap_CorrectionWithAReboot(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		s.awaitBootstrapFailure()
		addressStall.correct(s)
		changeWithReboot(s)
		s.requireSuccess()
		s.requireOneEtcd()
	}, beforeReady, addressStall.cause)
}

func TestStalledBootstrap_SignedRebootRuns(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.awaitBootstrapFailure()
		s.awaitOperation(s.signAction("reboot", "cp-1", ""), clusterstate.OperationCompleted)
		s.sleep(5 * time.Minute)
		require.Equal(s.t, []string{"cp-1", "cp-1"}, s.calls("bootstrap"), "the reboot has ended the first one")
	}, beforeReady, addressStall.cause)
}

// If etcd starts before a change of networks reaches its machine, the change is dangerous after all.
func TestStalledBootstrap_LateEtcdKeepsItsNetworks(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.awaitCall("bootstrap", "cp-1")
		s.sleep(2 * time.Minute)
		s.cluster.network = correctedNetwork
		s.cluster.paused = "cp-1"
		s.push("other networks")
		require.True(s.t, s.until(10*time.Minute, func() bool { return len(s.calls("config-confirm")) == 1 }), "w-1 gets the new networks")
		s.await("etcd", func(state *clusterstate.State) bool { return !state.Bootstrap.Done.IsZero() })
		s.cluster.paused = ""
		s.push("the end of the pause")
		s.awaitStatus("cp-1", "^ChangeRefused: .*existing Services keep their addresses")

		s.cluster.network = ""
		s.push("the revert")
		s.awaitReady()
		s.requireOneEtcd()
	}, beforeReady, unreported, func(s *scenario) { s.machine("cp-1").Delays[model.DelayServicePull] = 15 * time.Minute })
}

func TestStalledBootstrap_AgentKilled(t *testing.T) {
	t.Parallel()
	killAtEveryEffect(t, "apply, corrected bootstrap", 1, 1, func(s *scenario) {
		addressStall.cause(s)
		s.push("an overlapping network")
		s.requireApplied(clusterstate.ResultFailure, "BootstrapFailed")
		addressStall.correct(s)
		s.push("the correction")
	}, func(s *scenario) {
		s.sleep(10 * time.Minute) // A tried config reverts meanwhile, although etcd has started with it.
		s.requireApplied(clusterstate.ResultSuccess, "")
		require.Len(s.t, s.calls("bootstrap"), 1)
		s.requireOneEtcd()
	})
}
