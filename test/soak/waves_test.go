package soak

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

func inWavesOf(workers int) func(*scenario) { return func(s *scenario) { s.cluster.inWaves(workers) } }

// waveChange is a kind of change, with the call that interrupts a worker.
type waveChange struct {
	name, call string
	commit     func(*scenario)
}

var waveChanges = []waveChange{
	{"live", "config-try", func(s *scenario) { s.pushLive() }},
	{"reboot", "reboot", func(s *scenario) { s.pushReboot() }},
	{"Talos", "install", func(s *scenario) { s.bump("v1.13.7", "v1.36.2") }},
	{"Kubernetes", "config-confirm", func(s *scenario) { s.bump("v1.13.6", "v1.36.3") }},
}

// waves groups the workers that accepted a call less than a quiet period apart.
func (s *scenario) waves(action string) string {
	var waves [][]string
	s.locked(func() {
		var last time.Time
		for _, call := range s.cluster.c.Journal {
			if call.Action != action || call.Machine.ControlPlane() {
				continue
			}
			if call.At.Sub(last) > 29*time.Second {
				waves = append(waves, nil)
			}
			waves[len(waves)-1], last = append(waves[len(waves)-1], strings.TrimPrefix(call.Machine.Name, "w-")), call.At
		}
	})
	for _, wave := range waves {
		slices.Sort(wave)
	}
	return fmt.Sprint(waves)
}

// awaitConverged waits until the model shows what Git declares, with nothing left open.
func (s *scenario) awaitConverged() {
	s.t.Helper()
	s.await("convergence", func(*clusterstate.State) bool { return len(s.unsettledCluster(s.cluster)) == 0 })
}

// awaitWave waits until the workers are in flight.
func (s *scenario) awaitWave(names ...string) {
	s.t.Helper()
	s.await(fmt.Sprint("the wave of ", names), func(state *clusterstate.State) bool {
		return slices.Equal(status.StatusOf(state, nil).InFlight, names)
	})
}

func TestWaves_Limits(t *testing.T) {
	t.Parallel()
	const serial = "[[1] [2] [3] [4] [5] [6] [7] [8]]"
	for name, c := range map[string]struct {
		setup func(*scenario)
		// reboots replaces want for the changes that reboot.
		want, reboots string
	}{
		"doubles up to the limit": {func(*scenario) {}, "[[1] [2 3] [4 5 6 7] [8]]", ""},
		"percentage and maxUnavailableWorkers": {func(s *scenario) {
			s.cluster.c.parallel, s.cluster.rollout = 3, "parallelWorkers: 50%, maxUnavailableWorkers: 3"
			withOpenGate(s)
		}, "[[1] [2 3] [4 5 6] [7 8]]", ""},
		"zones": {func(s *scenario) {
			s.cluster.c.zones = map[string]string{"w-2": "b", "w-4": "b", "w-6": "b", "w-8": "c"}
		}, "[[1] [2 4] [3 5 7] [6] [8]]", ""},
		"storage": {func(s *scenario) {
			s.cluster.c.Storage.Nodes = map[string]*model.StorageNode{"w-1": {AllowScheduling: true, HasReplica: true}, "w-2": {AllowScheduling: true, HasReplica: true}}
		}, "[[1] [2 3] [4 5 6 7] [8]]", serial},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			play(t, 1, 8, func(s *scenario) {
				for _, change := range waveChanges {
					change.commit(s)
					s.awaitConverged()
					want := c.want
					if c.reboots != "" && (change.call == "reboot" || change.call == "install") {
						want = c.reboots
					}
					require.Equal(s.t, want, s.waves(change.call), change.name)
					s.locked(func() { s.cluster.c.Journal = nil })
				}
				s.sleep(time.Minute)
				require.Nil(s.t, s.state().Proved)
			}, inWavesOf(4), c.setup)
		})
	}
}

func TestWaves_CountOtherUnavailableWorkers(t *testing.T) {
	t.Parallel()
	play(t, 1, 7, func(s *scenario) {
		s.locked(func() { s.machine("w-7").PowerOff(); s.machine("w-7").TouchedAt = time.Now() })
		s.bump("v1.13.7", "v1.36.2")
		s.awaitCluster("7 of 8 upgraded")
		require.Equal(s.t, "[[1] [2 3] [4 5] [6]]", s.waves("install"))
	}, inWavesOf(3), withOpenGate)
}

// A budget lets only one worker drain at a time, and each takes longer than the drain's timeout.
func TestWaves_DrainWaitsForItsWave(t *testing.T) {
	t.Parallel()
	play(t, 1, 3, func(s *scenario) {
		release := s.holdDrain("w-3")
		s.locked(func() { s.machine("w-2").Delays["away"] = 15 * time.Minute })
		s.bump("v1.13.7", "v1.36.2")
		s.awaitWave("w-2", "w-3")
		s.await("w-2 to finish", func(state *clusterstate.State) bool {
			require.Equal(s.t, "Upgrading", readout.Of(state.Ready).Reason, statetest.Message(state.Ready))
			return len(state.Wave()) == 0
		})
		s.sleep(2 * time.Minute)
		release()
		s.awaitUpgraded()
		require.Equal(s.t, []string{"cordon cp-1", "cordon w-1", "cordon w-2", "cordon w-3"}, s.journal("cordon"))
	}, inWavesOf(2))
}

// w-2 fails between its install and its reboot, and its pods block the drain of w-3.
func TestWaves_DrainDoesNotHoldUpARepair(t *testing.T) {
	t.Parallel()
	play(t, 1, 3, func(s *scenario) {
		release := s.holdDrain("w-3")
		s.bump("v1.13.7", "v1.36.2")
		s.awaitStatus("w-2", "installing Talos v1.13.7")
		s.locked(func() { s.machine("w-2").Hung, s.machine("w-2").TouchedAt = "kubelet", time.Now() })
		s.awaitStatus("w-3", "^DrainFailed")
		s.awaitOperation(s.signAction("restart-service", "w-2", "    service: kubelet\n"), clusterstate.OperationCompleted)
		release()
		s.awaitUpgraded()
	}, inWavesOf(2))
}

func TestWaves_WorkerDiesDuringItsDrain(t *testing.T) {
	t.Parallel()
	for _, change := range waveChanges[1:3] {
		t.Run(change.name, func(t *testing.T) {
			play(t, 1, 4, func(s *scenario) {
				s.holdDrain("w-2")
				change.commit(s)
				s.await("the cordon", func(*clusterstate.State) bool { return s.machine("w-2").Node.Unschedulable })
				s.locked(func() {
					s.machine("w-2").PowerOff()
					s.machine("w-2").Dead, s.machine("w-2").TouchedAt = true, time.Now()
				})
				s.sleep(12 * time.Minute)
				status := fmt.Sprint(statetest.Message(s.state().Ready), statetest.Message(s.state().Machines["w-2"].Ready))
				require.NotContains(s.t, status, "--skip-drain")
				require.Contains(s.t, status, "node remove w-2 --gone")
				s.awaitOperation(s.follow("node remove w-2"), clusterstate.OperationCompleted)
				s.person()
				s.awaitConverged()
			}, inWavesOf(2))
		})
	}
}

func TestWaves_StuckDrainsAreRetriedAlone(t *testing.T) {
	t.Parallel()
	for _, change := range waveChanges[1:3] {
		t.Run(change.name, func(t *testing.T) {
			play(t, 1, 4, func(s *scenario) {
				second, third := s.holdDrain("w-2"), s.holdDrain("w-3")
				change.commit(s)
				s.awaitStatus("w-2", "could not drain w-2")
				s.await("the uncordons", func(state *clusterstate.State) bool {
					return len(state.Wave()) == 0 && !s.machine("w-2").Node.Unschedulable && !s.machine("w-3").Node.Unschedulable
				})
				second()
				third()
				s.awaitConverged()
				require.Regexp(s.t, `^\[\[1\] \[2\] \[3`, s.waves(change.call))
			}, inWavesOf(2))
		})
	}
}

func TestWaves_FailedUpgrades(t *testing.T) {
	t.Parallel()
	play(t, 1, 8, func(s *scenario) {
		release := s.holdDrain("w-7")
		s.bump("v1.13.7", "v1.36.2")
		s.awaitWave("w-2", "w-3")
		s.breakImage(":v1.13.7", model.ImageFailsInstall) // The next wave pulls it again.
		s.awaitCluster("^InstallFailed")
		s.await("the uncordons", func(state *clusterstate.State) bool {
			return state.Lock == nil && !slices.ContainsFunc(s.cluster.c.Machines, func(m *model.Machine) bool { return m.Node.Unschedulable })
		})
		release()
		s.sleep(30 * time.Minute)
		require.Equal(s.t, "[[1] [2 3] [4 5 6]]", s.waves("install"), "w-7 backs out, and w-8 does not start")
		s.breakImage(":v1.13.7", 0)
		for _, name := range []string{"w-6", "w-4", "w-5"} { // Each remedy works, in any order.
			s.awaitStatus(name, "^InstallFailed")
			s.awaitOperation(s.follow("node upgrade "+name), clusterstate.OperationCompleted)
		}
		s.awaitUpgraded()
	}, inWavesOf(4))
}

func TestWaves_OthersFinishWhenOneDies(t *testing.T) {
	t.Parallel()
	for _, change := range waveChanges {
		t.Run(change.name, func(t *testing.T) {
			play(t, 1, 4, func(s *scenario) {
				change.commit(s)
				s.await("the call to w-2", func(*clusterstate.State) bool {
					return slices.ContainsFunc(s.cluster.c.Journal, func(c model.Call) bool { return c.Action == change.call && c.Machine.Name == "w-2" })
				})
				s.locked(func() {
					s.machine("w-2").PowerOff()
					s.machine("w-2").Dead, s.machine("w-2").TouchedAt = true, time.Now()
				})
				s.sleep(time.Hour)
				want := "[[1] [2 3]]"
				if change.call == "reboot" { // The slot of w-3 is refilled while w-2 seems to be rebooting.
					want = "[[1] [2 3] [4]]"
				}
				require.Equal(s.t, want, s.waves(change.call))
				require.True(s.t, readout.Of(s.state().Machines["w-3"].Ready).Status)
				require.Nil(s.t, s.state().Lock)
				s.awaitOperation(s.follow("node remove w-2"), clusterstate.OperationCompleted)
				s.person()
				s.awaitConverged()
			}, inWavesOf(2))
		})
	}
}

func TestWaves_OnlyWaitingWorkersAreQueued(t *testing.T) {
	t.Parallel()
	play(t, 1, 4, func(s *scenario) {
		s.bump("v1.13.7", "v1.36.2")
		s.awaitWave("w-2", "w-3")
		require.Contains(s.t, statetest.Describe(s.state().Machines["w-3"].Conditions), "it has started")
		require.Contains(s.t, statetest.Describe(s.state().Machines["w-4"].Conditions), "it is queued")
		s.awaitConverged()
	}, inWavesOf(2))
}

func TestWaves_EndInObserveMode(t *testing.T) {
	t.Parallel()
	for _, change := range waveChanges[1:3] {
		t.Run(change.name, func(t *testing.T) {
			play(t, 1, 3, func(s *scenario) {
				s.holdDrain("w-2")
				s.holdDrain("w-3")
				change.commit(s)
				s.await("the cordons", func(*clusterstate.State) bool {
					return s.machine("w-2").Node.Unschedulable && s.machine("w-3").Node.Unschedulable
				})
				s.cluster.spec = "  mode: observe\n"
				s.push("observe")
				s.sleep(5 * time.Minute)
				require.Empty(s.t, s.state().Wave())
				require.Nil(s.t, s.state().Lock)
				require.Empty(s.t, s.each(cordonOf))
			}, inWavesOf(2))
		})
	}
}

func TestWaves_PassTheGatesFirst(t *testing.T) {
	t.Parallel()
	for _, change := range waveChanges[1:] {
		t.Run(change.name, func(t *testing.T) {
			play(t, 1, 4, func(s *scenario) {
				s.setDatabase("ready: true")
				s.declare(s.cluster.rollout + ", " + databaseGate)
				change.commit(s)
				s.awaitWave("w-2", "w-3")
				s.setDatabase("ready: false")
				s.awaitCluster("^GateBlocked")
				require.Equal(s.t, "[[1] [2 3]]", s.waves(change.call))
				s.setDatabase("ready: true")
				s.awaitConverged()
			}, inWavesOf(2))
		})
	}
}

func TestWaves_ProvedConfigDoesNotProveAnImage(t *testing.T) {
	t.Parallel()
	play(t, 1, 4, func(s *scenario) {
		s.commitToWorkers(fileWith("good"))
		s.awaitCordons("w-2", "w-3")
		s.bump("v1.13.7", "v1.36.2")
		s.awaitConverged()
		require.Equal(s.t, "[[1] [2 3] [4]]", s.waves("install"))
	}, inWavesOf(3))
}
