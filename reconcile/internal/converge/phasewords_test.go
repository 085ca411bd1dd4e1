package converge

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestThePhaseOfARolloutIsSaidSoThatASentenceCanHoldIt(t *testing.T) {
	for phase, words := range map[string]string{
		PhaseTry: "applying in try mode", PhaseTried: "tried", PhaseConfirm: "confirming", PhaseSettle: "settling",
		phaseStage: "staging", PhaseAgain: "waiting to retry", "of another version": "of another version",
	} {
		require.Equal(t, words, DescribePhase(phase))
	}
}
