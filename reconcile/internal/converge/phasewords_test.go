package converge

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/internal/core"
)

func TestThePhaseOfARolloutIsSaidSoThatASentenceCanHoldIt(t *testing.T) {
	for phase, words := range map[string]string{
		core.PhaseTry: "applying in try mode", core.PhaseTried: "tried", core.PhaseConfirm: "confirming", core.PhaseSettle: "settling",
		core.PhaseStage: "staging", core.PhaseAgain: "waiting to retry", "of another version": "of another version",
	} {
		require.Equal(t, words, DescribePhase(phase))
	}
}
