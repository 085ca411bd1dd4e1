package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile"
)

// Without a quorum, no config rolls out, so the machines keep the other state's ID after their adoption.
func TestHands_TakeoverAfterALostQuorum(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.awaitFirstSnapshot()
		s.handOver()
		s.die("cp-1")
		s.die("cp-2")
		s.switchComputer()
		s.sleep(5 * time.Minute)
		require.Regexp(s.t, `node adopt cp-3.*backup now.*restore --live`, s.shownRemedies())
		backup := s.typed("ichor backup now --cluster prod")
		s.sleep(time.Minute)
		require.Contains(s.t, s.awaitOperation(backup, statefile.OperationPending).Message, "ichor node adopt cp-3")
		s.awaitOperation(s.follow("node adopt cp-3"), statefile.OperationCompleted)
		s.awaitOperation(backup, statefile.OperationCompleted)
		require.True(s.t, s.restore(s.cluster, 0, ""))
		s.awaitOperation("op-1", statefile.OperationCompleted)

		s.revive("cp-1", "cp-2")
		s.awaitSplit("cp-1, cp-2", "cp-3")
		s.awaitOperation(s.typed("ichor cluster adopt prod"), statefile.OperationCompleted)
		s.rejoinAsPrinted("cp-1", "cp-2")
		s.awaitReady()
	}, withBackups, unreported)
}

func TestHands_InterruptedRestoreSparesARebuiltCluster(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.awaitFirstSnapshot()
		s.damageEtcd("cp-1", "cp-2")
		s.switchComputer()
		s.awaitManagedElsewhere()
		s.awaitOperation(s.typed("ichor cluster adopt prod"), statefile.OperationCompleted)
		require.True(s.t, s.restore(s.cluster, 0, ""))
		require.False(s.t, s.awaitStep("op-1", "looking").Marked)
		require.NotEmpty(s.t, s.state().Machines["cp-3"].TakenFrom)

		s.switchComputer()
		s.eraseEtcd("cp-1", "cp-2", "cp-3")
		s.sleep(5 * time.Minute)
		request, err := parseCommand("ichor cluster bootstrap cp-1")
		require.NoError(s.t, err)
		signer := *s.state()
		signer.StateID = s.w.stateID() // A command without an agent names its state.
		s.awaitOperation(s.runRemedy(s.cluster, &signer, remedy{"ichor cluster bootstrap cp-1", request}), statefile.OperationCompleted)
		s.awaitReady()

		calls := s.callsFromNow()
		s.switchComputer()
		require.Contains(s.t, s.awaitOperation("op-1", statefile.OperationPaused).Message, "is not managed by this Ichor instance")
		s.sleep(10 * time.Minute)
		require.Empty(s.t, calls())
	}, withBackups, unreported)
}
