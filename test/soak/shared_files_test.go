package soak

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/model"
)

// withStaging adds a cluster of one machine that prod follows, and a patch that both use.
func withStaging(s *scenario) {
	s.addSecondCluster()
	s.fleet.shared = 1
	s.cluster.addRollout(afterStaging())
}

func (s *scenario) stagingCluster() *wantedCluster { return s.fleet.clusters[1] }

// playWithStaging starts the script once both clusters have succeeded.
func playWithStaging(t *testing.T, script func(*scenario), setup ...func(*scenario)) {
	play(t, 1, 1, func(s *scenario) {
		if s.noAgent {
			s.apply(nil)
		}
		s.await("staging", func(*clusterstate.State) bool {
			state := s.w.stateOf(clusterNames()[1])
			return state != nil && readout.Of(state.Ready).Status
		})
		script(s)
	}, append(setup, withStaging)...)
}

func (s *scenario) share(value int) {
	s.fleet.shared = value
	s.push(fmt.Sprint("the shared patch has ", value))
}

// requireWaitsForStaging requires that prod gets no call for a while, and that its commit waits for the cause.
func (s *scenario) requireWaitsForStaging(wait time.Duration, cause string) {
	s.t.Helper()
	calls := s.callsFromNow()
	s.sleep(wait)
	require.Empty(s.t, calls())
	c := s.read()
	require.Equal(s.t, clusterstate.ResultPending, c.Sync.Result)
	require.Empty(s.t, c.Problems)
	require.NotNil(s.t, c.WaitsOn, c.Sync.Message)
	require.Regexp(s.t, `it waits until the change to patches/shared.yaml has succeeded in edge \(`+cause, c.WaitsOn.Cause)
	require.Regexp(s.t, "revert the change to patches/shared.yaml.*remove spec.rollout.after", fmt.Sprint(c.WaitsOn.Remedies))
}

func (s *scenario) pauseStaging(paused bool) {
	s.stagingCluster().paused = ""
	if paused {
		s.stagingCluster().paused = clusterNames()[1]
	}
	s.push(fmt.Sprint("staging is paused: ", paused))
}

func TestSharedFile_FollowsStaging(t *testing.T) {
	t.Parallel()
	playWithStaging(t, func(s *scenario) {
		s.share(2)
		s.await("the change", func(*clusterstate.State) bool { return s.machine("cp-1").Active.Has(sharedKey(2)) })
		staging := status.StatusOf(s.stateOf(s.stagingCluster().c), nil)
		require.Equal(s.t, clusterstate.ResultSuccess, staging.OutcomeOf(s.w.git.Tip()).Result)

		s.locked(func() { s.stagingCluster().c.Machine("cp-1").PowerOff() })
		s.requireSuccess() // A rollout that has started does not wait again.
	})
}

func TestSharedFile_WaitsWhileStagingCannotSucceed(t *testing.T) {
	t.Parallel()
	for cause, set := range map[string]func(staging *wantedCluster, on bool){
		"it is paused":          func(c *wantedCluster, on bool) { c.paused = map[bool]string{true: c.c.Name}[on] },
		"it is frozen until":    func(c *wantedCluster, on bool) { c.frozen = on },
		"it is in observe mode": func(c *wantedCluster, on bool) { c.spec = map[bool]string{true: "  mode: observe\n"}[on] },
		"its commit .* has failed": func(c *wantedCluster, on bool) {
			c.spoiled = map[bool]string{true: model.SettingRefused}[on]
		},
	} {
		t.Run(cause, func(t *testing.T) {
			playWithStaging(t, func(s *scenario) {
				set(s.stagingCluster(), true)
				s.share(2)
				s.requireWaitsForStaging(frozenWait, cause)

				s.cluster.live = 1
				s.push("a later change of prod alone")
				s.restartAgent()
				s.requireWaitsForStaging(10*time.Minute, cause)

				set(s.stagingCluster(), false)
				s.push("staging continues")
				s.requireSuccess()
				require.Len(s.t, s.having(sharedKey(2)), 2)
			})
		})
	}
}

func TestSharedFile_ExitsWorkWithoutStaging(t *testing.T) {
	t.Parallel()
	for name, exit := range map[string]func(*scenario){
		"revert":       func(s *scenario) { s.fleet.shared = 1 },
		"remove after": func(s *scenario) { s.cluster.removeRollout(afterStaging()) },
	} {
		t.Run(name, func(t *testing.T) {
			playWithStaging(t, func(s *scenario) {
				s.locked(func() { s.stagingCluster().c.Machine("cp-1").PowerOff() })
				s.cluster.live = 1
				s.share(2)
				s.requireWaitsForStaging(15*time.Minute, "it is not healthy")
				exit(s)
				s.push(name)
				s.requireSuccess()
				require.Nil(s.t, s.state().SharedWait)
			})
		})
	}
}

func TestSharedFile_OwnChangesAndRevertsDoNotWait(t *testing.T) {
	t.Parallel()
	playWithStaging(t, func(s *scenario) {
		s.share(2)
		s.requireSuccess()
		s.pauseStaging(true)
		s.cluster.live = 1
		s.push("a change of prod alone")
		s.requireSuccess()
		s.share(1) // No machine has had this config, because of the commit in between.
		s.requireSuccess()

		s.pauseStaging(false)
		s.sleep(10 * time.Minute)
		s.pauseStaging(true)
		s.cluster.live = 0
		s.share(2)
		s.requireWaitsForStaging(10*time.Minute, "it is paused")
	})
}

func TestSharedFile_AddedAndDropped(t *testing.T) {
	t.Parallel()
	playWithStaging(t, func(s *scenario) {
		s.pauseStaging(true)
		for _, own := range []bool{true, false} { // Staging has succeeded with the file.
			s.cluster.ownPatchesOnly = own
			s.cluster.live++
			s.push(fmt.Sprint("prod leaves out the shared patch: ", own))
			s.requireSuccess()
		}
		s.cluster.live++
		s.share(0)
		s.requireWaitsForStaging(10*time.Minute, "it is paused")
		s.pauseStaging(false)
		s.requireSuccess()

		s.pauseStaging(true)
		s.share(3)
		s.requireWaitsForStaging(10*time.Minute, "it is paused")
		s.stagingCluster().ownPatchesOnly = true
		s.pauseStaging(false)
		s.requireWaitsForStaging(10*time.Minute, "it no longer uses patches/shared.yaml")
	})
}

func TestSharedFile_SchematicWaits(t *testing.T) {
	t.Parallel()
	playWithStaging(t, func(s *scenario) {
		s.stagingCluster().paused = clusterNames()[1]
		s.fleet.bad["schematic.yaml"] = "customization: {systemExtensions: {officialExtensions: [siderolabs/iscsi-tools]}}\n"
		for _, file := range []string{"clusters/prod/cluster.yaml", "clusters/edge/cluster.yaml"} {
			s.fleet.bad[file] = strings.Replace(s.fleet.files()[file], "install: {", "install: {schematic: {file: ../../schematic.yaml}, ", 1)
		}
		s.push("a shared schematic")
		s.sleep(15 * time.Minute)
		require.Empty(s.t, s.calls("install"))
		require.Contains(s.t, s.read().Sync.Message, "until the change to schematic.yaml has succeeded in edge (it is paused)")
	})
}

func TestSharedFile_OperationsAndNewMachinesContinue(t *testing.T) {
	t.Parallel()
	playWithStaging(t, func(s *scenario) {
		s.awaitFirstSnapshot()
		s.pauseStaging(true)
		s.cluster.reboot = 1
		s.share(2)
		s.awaitOperation(s.signAction("reboot", "w-1", "    skipDrain: true\n"), clusterstate.OperationCompleted)
		require.True(s.t, s.restore(s.cluster, 0, ""))
		s.await("the restore", func(state *clusterstate.State) bool {
			return state.LastRestore != nil && state.Lock == nil && !state.Manifests.Pending()
		})
		require.Empty(s.t, s.having(sharedKey(2)))

		s.locked(func() { s.want(s.cluster, "w-2", schema.RoleWorker, true) })
		s.push("a new worker")
		s.await("the worker", func(state *clusterstate.State) bool { return readout.Of(state.Machines["w-2"].Ready).Status })
		require.Equal(s.t, []string{"w-2"}, s.having(sharedKey(2)))
	}, withBackups)
}

func TestSharedFile_OneApplyChangesBothClusters(t *testing.T) {
	t.Parallel()
	playWithStaging(t, func(s *scenario) {
		s.share(2)
		s.requireApplied(clusterstate.ResultSuccess, "")

		s.pauseStaging(true)
		s.share(3)
		s.requireApplied(clusterstate.ResultPending, "ChangePending")
		s.pauseStaging(false)
		s.requireApplied(clusterstate.ResultSuccess, "")
		require.Len(s.t, s.having(sharedKey(3)), 2)
	}, withoutAgent)
}

// The stored state has applied the commit, and records no wait.
func TestSharedFile_RolloutOfAnOlderReleaseContinues(t *testing.T) {
	t.Parallel()
	playWithStaging(t, func(s *scenario) {
		s.pauseStaging(true)
		s.share(2)
		s.requireWaitsForStaging(5*time.Minute, "it is paused")
		s.editState(func(state *clusterstate.State) { state.SharedWait = nil })
		s.requireSuccess()
		s.requireBreaches(rulePromotion, "prod/cp-1 gets soak.shared-2", "prod/w-1 gets soak.shared-2")
	})
}

func TestSharedFile_ClusterThatIsShutDownProvesNothing(t *testing.T) {
	t.Parallel()
	playWithStaging(t, func(s *scenario) {
		s.signClusterShutdown(s.stagingCluster())
		s.sleep(15 * time.Minute)
		s.share(2)
		s.sleep(30 * time.Minute)
		require.Empty(t, s.having(sharedKey(2)))
	}, unreported)
}

func TestSharedFile_SignedUpgradeLeavesOutASchematic(t *testing.T) {
	t.Parallel()
	playWithStaging(t, func(s *scenario) {
		s.stagingCluster().paused = clusterNames()[1]
		s.fleet.bad["schematic.yaml"] = "customization: {systemExtensions: {officialExtensions: [siderolabs/iscsi-tools]}}\n"
		for _, file := range []string{"clusters/prod/cluster.yaml", "clusters/edge/cluster.yaml"} {
			s.fleet.bad[file] = strings.Replace(s.fleet.files()[file], "install: {", "install: {schematic: {file: ../../schematic.yaml}, ", 1)
		}
		s.push("a shared schematic")
		s.sleep(5 * time.Minute)
		op := s.typed("ichor node upgrade w-1")
		s.sleep(30 * time.Minute)
		require.Empty(t, s.calls("install"), "%+v", s.operationNamed(op))
	}, unreported)
}
