package soak

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/secretbundle"
)

func TestRotation_PausedAdmitsShutdown(t *testing.T) {
	t.Parallel()
	for _, authority := range authorities {
		for _, phase := range []clusterstate.RotationPhase{clusterstate.RotationAccept, clusterstate.RotationIssue, clusterstate.RotationDrop} {
			t.Run(fmt.Sprint(authority, "/", phase), func(t *testing.T) {
				play(t, 3, 2, func(s *scenario) {
					name := s.signRotation(s.cluster, authority)
					op := s.stopAt(name, phase, "w-2")
					before := s.state().Rotation
					shutdown := s.signClusterShutdown(s.cluster)
					s.awaitOperation(shutdown, clusterstate.OperationShutDown)
					require.Empty(s.t, s.powered())

					// The lock is free while the cluster is off, but neither a new agent nor a resume takes it.
					s.restartAgent()
					s.control(s.cluster, op, true, "")
					s.sleep(5 * time.Minute)
					require.Contains(s.t, display.Text(s.awaitOperation("op-3", clusterstate.OperationPending).Message), "cluster shutdown")
					require.Nil(s.t, s.state().Lock)
					require.Equal(s.t, before, s.state().Rotation)

					s.powerUpAll()
					s.awaitOperation(shutdown, clusterstate.OperationCompleted)
					s.awaitRotated(name)
					if authority == secretbundle.AuthorityKubernetes {
						s.requireOnlyNewCA()
					}
				}, withBackups)
			})
		}
	}
}

// A rotation cannot pause while the API servers switch, so a dead control plane leaves it running.
func TestRotation_StalledAdmitsShutdown(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		name := s.signRotation(s.cluster, secretbundle.AuthorityKubernetes)
		s.awaitTurn(clusterstate.RotationIssue, "cp-2")
		s.locked(func() { m := s.machine("cp-3"); m.PowerOff(); m.TouchedAt = time.Now() })
		s.awaitCluster("the rotation continues by itself")
		shutdown := s.signClusterShutdown(s.cluster)
		s.awaitOperation(shutdown, clusterstate.OperationShutDown)
		require.Empty(s.t, s.powered())
		s.sleep(30 * time.Minute) // Longer than any timeout of the rotation.
		s.powerUpAll()
		s.awaitOperation(shutdown, clusterstate.OperationCompleted)
		s.awaitRotated(name)
		s.requireOnlyNewCA()
	})
}

func TestRotation_WithoutOperationAdmitsShutdown(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		s.signRotation(s.cluster, secretbundle.AuthorityKubernetes)
		s.awaitTurn(clusterstate.RotationIssue, "cp-2")
		s.loseState()
		s.awaitCluster("^RotationUnfinished")
		shutdown := s.signClusterShutdown(s.cluster)
		s.awaitOperation(shutdown, clusterstate.OperationShutDown)
		s.powerUpAll()
		s.awaitOperation(shutdown, clusterstate.OperationCompleted)
		s.awaitCluster("^RotationUnfinished")
		s.awaitRotated(s.signRotation(s.cluster, ""))
		s.requireOnlyNewCA()
	})
}

// The agent dies after each write and each call in turn, from the shutdown's start to its end.
func TestRotation_AgentKilledInShutdown(t *testing.T) {
	t.Parallel()
	for _, authority := range authorities {
		atEachPoint(t, "a shutdown in a CA rotation, "+string(authority), 5, func(t *testing.T, n int) (killed bool) {
			play(t, 1, 2, func(s *scenario) {
				name := s.signRotation(s.cluster, authority)
				op := s.stopAt(name, clusterstate.RotationIssue, "w-2")
				first := s.hosts[0].process
				killAtEffect(first, n)
				s.powerCycleCluster(s.signClusterShutdown(s.cluster))
				killed = first.isDead()
				require.True(s.t, killed || n > 10, "the crash points were not reached")
				s.sleep(5 * time.Minute)
				s.control(s.cluster, op, true, "")
				s.awaitRotated(name)
			})
			return killed
		})
	}
}
