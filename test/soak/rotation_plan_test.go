package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/secretbundle"
)

func TestLivePlan_SignedRotationRuns(t *testing.T) {
	t.Parallel()
	for _, authority := range authorities {
		t.Run(string(authority), func(t *testing.T) {
			play(t, 1, 1, func(s *scenario) {
				s.apply(nil)
				name := s.signRotation(s.cluster, authority)
				text := s.applyPlanText()
				require.Contains(s.t, text, "operation "+name)
				require.NotRegexp(s.t, "pauses|waits", text)

				s.apply(nil)
				require.Equal(s.t, clusterstate.OperationCompleted, s.operationNamed(name).Phase)
			}, withoutAgent)
		})
	}
}

func TestLivePlan_RotationWithoutAState(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.signRotation(s.cluster, secretbundle.AuthorityKubernetes)
		s.awaitTurn(clusterstate.RotationDrop, "w-1")
		s.hosts[0].process.kill("with its state")
		require.NoError(s.t, s.w.store.Delete(s.t.Context(), "prod/state.json"))
		require.Regexp(s.t, "the CA rotation does not finish .*ichor cluster rotate-ca", s.applyPlanText())
		s.awaitCluster("^RotationUnfinished")
	})
}

// interruptAccept runs a signed rotation until cp-1 has accepted the new CA.
func (s *scenario) interruptAccept() {
	s.apply(func(p *process) {
		go func() {
			s.await("the new CA", func(*clusterstate.State) bool { return s.machine("cp-1").Active.Has("acceptedCAs") })
			p.kill("by an interrupt")
		}()
	})
}

func TestLivePlan_CancelledRotationIsUndoneInOneRun(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.apply(nil)
		name := s.signRotation(s.cluster, secretbundle.AuthorityKubernetes)
		s.interruptAccept()
		s.signPause(name)
		s.apply(nil)
		require.Equal(s.t, clusterstate.RotationAccept, s.state().Rotation.Phase)
		s.sleep(5 * time.Minute)
		s.apply(nil)

		s.control(s.cluster, s.operationNamed(name), false, "")
		require.Contains(s.t, s.applyPlanText(), "cp-1, to remove the CA")
		require.True(s.t, s.apply(nil).Ready)
		require.Empty(s.t, s.having("acceptedCAs"))
	}, withoutAgent)
}

func TestLivePlan_RefusesToRemoveTheBundleOfARotation(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.apply(nil)
		s.signRotation(s.cluster, secretbundle.AuthorityKubernetes)
		s.interruptAccept()
		s.cluster.rotations.pending = false
		s.push("revert the next bundle")
		text := s.applyPlanText()
		require.Contains(s.t, text, "Git lacks one of the two secrets bundles")
		require.NotContains(s.t, text, "try mode")
	}, withoutAgent)
}
