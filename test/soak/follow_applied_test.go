package soak

import (
	"context"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

func (s *scenario) operationInGit(name string) *schema.TalosOperation {
	operations := s.w.fleetAt(s.w.git.Tip()).Operations
	return operations[slices.IndexFunc(operations, func(op *schema.TalosOperation) bool { return op.Metadata.Name == name })]
}

func TestOwnRun_KilledAtEachEffect(t *testing.T) {
	t.Parallel()
	atEachPoint(t, "a reboot without an agent", 3, func(t *testing.T, n int) (killed bool) {
		play(t, 1, 2, func(s *scenario) {
			s.requireApplied(clusterstate.ResultSuccess, "")
			applied := s.state().Revision.Applied
			s.pushLive()
			op := s.operationInGit(s.signAction("reboot", "w-1", ""))
			s.w.foreground = func(ctx context.Context, p *process) {
				killAtEffect(p, n)
				_, _ = s.w.followOperation(ctx, p, s.cluster.c, op) // The state shows the result.
				killed = p.isDead()
			}
			<-s.hosts[0].start().done
			require.True(s.t, killed || n > 5, "the crash points were not reached")
			require.Equal(s.t, applied, s.state().Revision.Applied)
			if !killed {
				require.Equal(s.t, clusterstate.OperationCompleted, s.state().Operations[0].Phase)
			}

			s.apply(nil)
			require.Equal(s.t, s.w.git.Tip(), s.state().Revision.Applied)
			require.Equal(s.t, []string{"w-1"}, s.calls("reboot"))
		}, withoutAgent)
		return killed
	})
}

func TestOwnRun_LeavesOtherOperationsQueued(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.signAction("reboot", "w-1", "")
		s.runOwn(s.signAction("reboot", "w-2", ""))
		require.Equal(s.t, []string{"w-2"}, s.calls("reboot"))
		s.requireApplied(clusterstate.ResultSuccess, "")
		require.Equal(s.t, []string{"w-2", "w-1"}, s.calls("reboot"))
	}, withoutAgent)
}
