package soak

import (
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/statetest"
)

func asReference(s *scenario) { s.cluster.makeReference() }

// commitFile pushes the original fleet with one file replaced.
func (s *scenario) commitFile(name, text string) {
	clear(s.fleet.bad)
	s.fleet.bad["clusters/prod/"+name] = text
	s.push(name + ": " + text)
}

// pollEndpoint runs a client of the cluster endpoint. The result stops it and returns its longest outage.
func (s *scenario) pollEndpoint() func() time.Duration {
	var longest time.Duration
	var client sync.WaitGroup
	stop := make(chan struct{})
	client.Go(func() {
		for answered := time.Now(); ; {
			select {
			case <-stop:
				return
			case <-s.stopping:
				return
			case <-time.After(250 * time.Millisecond):
			}
			s.locked(func() {
				if s.cluster.c.EndpointServes("https://" + s.cluster.endpoint) {
					answered = time.Now()
				}
			})
			longest = max(longest, time.Since(answered))
		}
	})
	return func() time.Duration { close(stop); client.Wait(); return longest }
}

func (s *scenario) holder() (name string) {
	s.locked(func() { name = s.cluster.c.VIPHolder().Name })
	return name
}

const longestGap = 5 * time.Second

func TestEndpoint_StaysUpDuringValidFlag(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		holder, gap := s.holder(), s.pollEndpoint()
		s.commitFile("controlplane.yaml", apiServerDocument("valid: '1'"))
		s.awaitReady()
		require.LessOrEqual(s.t, gap(), longestGap)
		require.Len(s.t, s.having("valid"), 3)
		require.Equal(s.t, holder, s.calls("config-try")[2], "the holder goes last")
		require.Equal(s.t, []string{holder}, s.calls("restart-service"), "the VIP moves once")
		require.Zero(s.t, s.state().Machines[holder].VIPMoves)
	}, asReference)
}

func TestEndpoint_StaysUpDuringMistypedFlag(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		holder, gap := s.holder(), s.pollEndpoint()
		s.commitFile("controlplane.yaml", apiServerDocument(model.FlagStopsAPIServer+": x"))
		require.NotEqual(s.t, holder, s.awaitRollback().Machine)
		s.commit("")
		s.awaitReady()
		require.Zero(s.t, gap())
	}, asReference)
}

func TestEndpoint_StaysUpDuringKubernetesUpgrade(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		holder, gap := s.holder(), s.pollEndpoint()
		s.cluster.versions = upgradePath[2]
		s.push("upgrade Kubernetes")
		s.await("the upgrade", func(state *clusterstate.State) bool {
			return readout.Of(state.Ready).Status && state.Upgrade == nil && s.cluster.behind(s.machine("w-1")) == ""
		})
		require.LessOrEqual(s.t, gap(), longestGap)
		// The version skew policy keeps the schedulers, which restart the API server too, for a second round.
		require.Equal(s.t, []string{holder, "cp-2"}, s.calls("restart-service"))
	}, asReference)
}

func TestEndpoint_VIPStaysWithoutNeed(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		controlPlanes int
		file, patch   string
	}{
		"no API server restart": {3, "all.yaml", "machine: {sysctls: {valid: '1'}}"},
		"no other candidate":    {1, "controlplane.yaml", apiServerDocument("valid: '1'")},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, test.controlPlanes, 0, func(s *scenario) {
				s.commitFile(test.file, test.patch)
				s.awaitReady()
				require.Len(s.t, s.having("valid"), test.controlPlanes)
				require.Empty(s.t, s.calls("restart-service"))
			}, asReference)
		})
	}
}

func TestEndpoint_NoKubeletRestartWithoutPodStatus(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.commitFile("controlplane.yaml", apiServerDocument("valid: '1'"))
		s.awaitReady()
		require.Len(s.t, s.having("valid"), 3)
		require.Empty(s.t, s.calls("restart-service"), "Talos would not release the VIP")
	}, asReference, func(s *scenario) { s.cluster.c.ApproverDown = true })
}

func TestEndpoint_ChangeGoesAheadIfVIPCannotMove(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.locked(func() { s.cluster.c.VIPHolder().Inject(model.Fault{Method: "ServiceRestart", Kind: model.DropEffect}) })
		s.commitFile("controlplane.yaml", apiServerDocument("valid: '1'"))
		s.awaitReady()
		require.Len(s.t, s.having("valid"), 3)
		require.Len(s.t, s.calls("restart-service"), 3)
	}, asReference)
}

func TestEndpoint_RemovingTheVIPIsRolledBack(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.commitFile("reference-controlplane.yaml", fleettest.NoFlannelPatch)
		stopped := s.awaitRollback()
		require.Contains(s.t, display.Text(stopped.Stopped), "the cluster endpoint answered before the change, and https://10.0.1.10:6443 does not")
		s.await("the endpoint", func(*clusterstate.State) bool { return s.cluster.c.EndpointServes("https://10.0.1.10") })
	}, asReference, unreported) // The monitor does not know that this config is harmful.
}

func TestEndpoint_Status(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.locked(func() { s.cluster.c.DeadEndpoint = s.cluster.endpoint })
		s.await("EndpointDown", func(state *clusterstate.State) bool { return readout.Of(state.Ready).Reason == "EndpointDown" })

		s.locked(func() { s.cluster.c.DeadEndpoint = "" })
		s.awaitReady()

		// An endpoint that has never answered an agent may only be out of its reach.
		s.hosts[0].process.kill("for a restart")
		s.locked(func() { s.cluster.c.DeadEndpoint = s.cluster.endpoint })
		s.sleep(5 * time.Minute)
		require.Equal(s.t, "Healthy", s.read().Health.Status)
		require.True(s.t, hasCondition(s.state(), "cp-1", "EndpointUnreachable"))
		require.Contains(s.t, statetest.Message(s.state().Ready), "the cluster endpoint does not answer Ichor")

		s.locked(func() { s.cluster.c.DeadEndpoint = "" })
		s.await("the endpoint", func(state *clusterstate.State) bool { return !hasCondition(state, "cp-1", "EndpointUnreachable") })
	})
}

func TestHealth_IsolatingRouteStopsAtFirstWorker(t *testing.T) {
	t.Parallel()
	for name, withoutCNI := range map[string]bool{"with a CNI": false, "before the CNI": true} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 3, func(s *scenario) {
				if withoutCNI {
					s.locked(func() { s.cluster.c.InstallCNIAfter = 24 * time.Hour })
					time.Sleep(5 * time.Minute)
				}
				s.cluster.spoiled = spoilsRoute
				s.push(spoilsRoute)
				s.awaitStatus("w-1", "^RolloutStopped: the new config failed on w-1 and was rolled back: (its Kubernetes Node|.*its kubelet)")
				time.Sleep(15 * time.Minute)
				require.Equal(s.t, []string{"w-1"}, s.calls("config-try"))
				require.Empty(s.t, s.calls("config-confirm"))

				s.locked(func() { s.cluster.c.InstallCNIAfter = 0 })
				s.cluster.spoiled = ""
				s.push("revert")
				s.awaitReady()
			}, asReference)
		})
	}
}

func TestHealth_CutOffWorkerIsNotReady(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.locked(func() { s.machine("w-1").Partitioned = true })
		s.awaitStatus("w-1", `^NodeNotReady: .*its Kubernetes Node is not Ready \(NodeStatusUnknown`)
		s.commit("machine: {sysctls: {valid: '1'}}")
		s.awaitStatus("w-2", "w-1 is not Ready")
		s.locked(func() { s.machine("w-1").Partitioned = false })
		s.awaitReady()
	})
}

func TestHealth_ChangeGetsThroughWithoutTheAPI(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.commit("machine: {sysctls: {valid: '1'}}")
		s.await("the worker's try", func(state *clusterstate.State) bool {
			return statetest.Alone(state).Rollout != nil && statetest.Alone(state).Rollout.Machine == "w-1"
		})
		s.locked(func() { s.cluster.c.KubernetesDown = "no route" })
		s.awaitCluster("^WorkloadsUnchecked: .*workloads.enabled to false")
		require.Equal(s.t, clusterstate.ResultPending, s.read().Sync.Result)
		s.declare("workloads: {enabled: false}")
		s.await("the change", func(state *clusterstate.State) bool {
			return statetest.Alone(state).Rollout == nil && s.machine("w-1").Persistent.Has("valid")
		})
		s.awaitStatus("w-1", "^Ready")
		require.True(s.t, hasCondition(s.state(), "w-1", "NodeUnchecked"))
	})
}

func TestHealth_NewVolumeMustBecomeReady(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.cluster.spoiled = spoilsVolume
		s.push(spoilsVolume)
		s.awaitStatus("cp-1", `^RolloutStopped: .*rolled back: volume u-fast is not ready \(no disks matched`)
		require.Equal(s.t, []string{"cp-1"}, s.calls("config-try"))
	}, asReference)
}

func TestHealth_VolumeOfFirstConfigMustBecomeReady(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.locked(func() {
			s.want(s.cluster, "w-1", "worker", true)
			s.machine("w-1").Version, s.machine("w-1").DataDiskDead = fleettest.ReferenceTalos, true
		})
		s.push("a worker")
		s.await("its record", func(state *clusterstate.State) bool { return state.Machines["w-1"] != nil })
		s.awaitStatus("w-1", `^NotReady: .*volume u-data is not ready .*ichor node describe w-1`)
		s.locked(func() { s.machine("w-1").DataDiskDead = false })
		s.awaitReady()
	}, asReference)
}

func TestHealth_EarlierVolumeFailureStopsNothing(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.locked(func() { s.machine("w-1").DataDiskDead = true })
		s.await("the condition", func(state *clusterstate.State) bool { return hasCondition(state, "w-1", "VolumeNotReady") })
		s.cluster.live++
		s.cluster.reboot++
		s.push("a change with a reboot")
		s.awaitReady()
		require.Equal(s.t, []string{"cp-1", "w-1"}, s.calls("reboot"))
		require.Contains(s.t, statetest.Message(s.state().Ready), "a declared volume is not ready")

		s.locked(func() { s.machine("w-1").DataDiskDead = false })
		s.await("the repair", func(state *clusterstate.State) bool { return state.Machines["w-1"].FailedVolumes == nil })
	}, asReference)
}

// The agent dies after each of its writes and calls, from the start of the change to its end.
func TestEndpoint_AgentKilled(t *testing.T) {
	t.Parallel()
	atEachPoint(t, "a change behind a VIP", 3, func(t *testing.T, n int) (killed bool) {
		play(t, 3, 0, func(s *scenario) {
			gap := s.pollEndpoint()
			s.commitFile("controlplane.yaml", apiServerDocument("valid: '1'"))
			s.await("the second machine", func(state *clusterstate.State) bool {
				return statetest.Alone(state).Rollout != nil && statetest.Alone(state).Rollout.Machine == "cp-3" && statetest.Alone(state).Rollout.Phase == "tried"
			})
			first := s.hosts[0].process
			killAtEffect(first, n)
			s.awaitReady()
			killed = first.isDead()
			require.True(s.t, killed || n > 10, "the crash points were not reached")
			require.Len(s.t, s.having("valid"), 3)
			require.LessOrEqual(s.t, gap(), longestGap)
		}, asReference)
		return killed
	})
}
