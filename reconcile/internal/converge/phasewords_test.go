package converge

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestThePhaseOfARolloutIsSaidSoThatASentenceCanHoldIt(t *testing.T) {
	for phase, words := range map[string]string{
		PhaseTry: "being tried", PhaseTried: "tried", PhaseConfirm: "being confirmed", PhaseSettle: "settling",
		phaseStage: "being staged", PhaseAgain: "to be sent again", "of another version": "of another version",
	} {
		require.Equal(t, words, DescribePhase(phase))
	}
}
