package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/secretbundle"
)

// No other work may bring a change that waits for staging.

// A new state has no earlier commit, and must still keep back what has failed in staging.
func TestSharedFile_AdoptionLeavesItOut(t *testing.T) {
	t.Parallel()
	playWithStaging(t, func(s *scenario) {
		s.pauseStaging(true)
		s.share(2)
		s.requireWaitsForStaging(5*time.Minute, "it is paused")
		s.switchComputer()
		s.awaitManagedElsewhere()
		s.awaitOperation(s.typed("ichor cluster adopt prod"), clusterstate.OperationCompleted)
		s.sleep(30 * time.Minute)
		require.Empty(t, s.having(sharedKey(2)), s.describeCommit())
	}, unreported)
}

// Only the record of staging still shows that the clusters have used the file.
func TestSharedFile_AdoptionKeepsADroppedFile(t *testing.T) {
	t.Parallel()
	playWithStaging(t, func(s *scenario) {
		s.pauseStaging(true)
		s.share(0)
		s.requireWaitsForStaging(5*time.Minute, "it is paused")
		s.loseState()
		s.sleep(5 * time.Minute)
		s.awaitOperation(s.typed("ichor node adopt w-1"), clusterstate.OperationCompleted)
		s.awaitOperation(s.typed("ichor node adopt cp-1 --cluster prod"), clusterstate.OperationCompleted)
		s.sleep(30 * time.Minute)
		require.Len(t, s.having(sharedKey(1)), 2, s.describeCommit())

		s.pauseStaging(false)
		require.True(t, s.succeedsWithin(time.Hour), s.describeCommit())
		require.Empty(t, s.having(sharedKey(1)))
	}, unreported)
}

func TestSharedFile_WaitOutlastsOtherWork(t *testing.T) {
	t.Parallel()
	for name, act := range map[string]func(*scenario){
		"paused staging machine": func(s *scenario) {
			s.stagingCluster().paused = "cp-1"
			s.share(2)
		},
		"staging reboots manually": func(s *scenario) {
			s.stagingCluster().reboots = "manual"
			s.stagingCluster().reboot = 1
			s.share(2)
		},
		"observe mode": func(s *scenario) {
			s.pauseStaging(true)
			s.enterObserveMode()
			s.share(2)
			s.sleep(5 * time.Minute)
			s.setSpec("")
		},
		"pause": func(s *scenario) {
			s.pauseStaging(true)
			s.cluster.paused = "prod"
			s.share(2)
			s.sleep(5 * time.Minute)
			s.pauseMachine("")
		},
		"refused commit": func(s *scenario) {
			s.pauseStaging(true)
			s.fleet.bad["clusters/prod/all.yaml"] = "machine: {nonsense: 1}\n"
			s.share(2)
			s.sleep(5 * time.Minute)
			s.commit("")
		},
		"shutdown": func(s *scenario) {
			s.pauseStaging(true)
			s.share(2)
			name := s.signClusterShutdown(s.cluster)
			s.sleep(20 * time.Minute)
			s.powerUpAll()
			s.awaitOperation(name, clusterstate.OperationCompleted)
		},
		"Kubernetes rotation": func(s *scenario) {
			s.pauseStaging(true)
			s.share(2)
			s.sleep(5 * time.Minute)
			s.awaitOperation(s.signRotation(s.cluster, secretbundle.AuthorityKubernetes), clusterstate.OperationCompleted)
		},
		"signed upgrade": func(s *scenario) {
			s.pauseStaging(true)
			s.cluster.reboot = 1
			s.share(2)
			s.sleep(5 * time.Minute)
			s.signUpgrade(s.cluster, "cp-1", "")
		},
		"lost state": func(s *scenario) {
			s.pauseStaging(true)
			s.share(2)
			s.sleep(5 * time.Minute)
			s.loseState()
		},
		"failing machine": func(s *scenario) {
			s.pauseStaging(true)
			s.hangKubelet("w-1")
			s.sleep(5 * time.Minute)
			s.share(2)
		},
		"Kubernetes upgrade": func(s *scenario) {
			s.stagingCluster().versions = versions{"v1.13.6", "v1.36.3"}
			s.cluster.removeRollout(afterStaging())
			s.bump("v1.13.6", "v1.36.3")
			s.await("a step", func(*clusterstate.State) bool {
				return imagename.ReleaseOf(s.machine("cp-1").Active.Images.APIServer) == "v1.36.3"
			})
			s.cluster.addRollout(afterStaging())
			s.stagingCluster().paused = clusterNames()[1]
			s.share(2)
		},
	} {
		t.Run(name, func(t *testing.T) {
			playWithStaging(t, func(s *scenario) {
				act(s)
				s.sleep(30 * time.Minute)
				require.Empty(t, s.having(sharedKey(2)), s.describeCommit())
			}, unreported)
		})
	}
}

func TestApply_RebootsAfterStagingAndInAFreeze(t *testing.T) {
	t.Parallel()
	t.Run("after a wait for staging", func(t *testing.T) {
		playWithStaging(t, func(s *scenario) {
			s.pauseStaging(true)
			s.cluster.reboot = 1
			s.share(2)
			require.Equal(t, clusterstate.ResultPending, s.apply(nil).Sync.Result)
			s.pauseStaging(false)
			s.requireApplied(clusterstate.ResultSuccess, "")
		}, withoutAgent, unreported)
	})
	t.Run("revert in a freeze", func(t *testing.T) {
		play(t, 1, 2, func(s *scenario) {
			s.apply(nil)
			s.commit(fileWith(liveKey))
			s.requireApplied(clusterstate.ResultSuccess, "")
			s.freezeFor(aWeek)
			s.commit("")
			s.requireApplied(clusterstate.ResultSuccess, "")
		}, withoutAgent, unreported)
	})
}
