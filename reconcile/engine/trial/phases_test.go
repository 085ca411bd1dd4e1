package trial

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile"
)

func TestNextFindingPhase(t *testing.T) {
	for _, c := range []struct {
		from  statefile.FindingPhase
		facts findingFacts
		to    statefile.FindingPhase
	}{
		{statefile.FindingNoticed, findingFacts{}, statefile.FindingNoticed},
		{statefile.FindingNoticed, findingFacts{persists: true}, statefile.FindingOpen},
		{statefile.FindingOpen, findingFacts{persists: true, reverted: true}, statefile.FindingOpen},
		{statefile.FindingOpen, findingFacts{overdue: true}, statefile.FindingFailed},
		{statefile.FindingFailed, findingFacts{overdue: true}, statefile.FindingFailed},
		{statefile.FindingOpen, findingFacts{newerCommit: true}, statefile.FindingOpen},
		{statefile.FindingOpen, findingFacts{overdue: true, newerCommit: true}, statefile.FindingRetrying},
		{statefile.FindingRetrying, findingFacts{overdue: true, newerCommit: true}, statefile.FindingFailed},
		{statefile.FindingFailed, findingFacts{reverted: true, awaitsRevert: true}, statefile.FindingFailed},
		{statefile.FindingFailed, findingFacts{reverted: true}, statefile.FindingOutlasted},
		{statefile.FindingRetrying, findingFacts{reverted: true}, statefile.FindingRetrying},
		{statefile.FindingRetrying, findingFacts{overdue: true}, statefile.FindingFailed},
		{statefile.FindingRetrying, findingFacts{overdue: true, reverted: true}, statefile.FindingOutlasted},
		{statefile.FindingOutlasted, findingFacts{reverted: true, awaitsRevert: true}, statefile.FindingOutlasted},
		{statefile.FindingOutlasted, findingFacts{}, statefile.FindingFailed},
	} {
		require.Equal(t, c.to, nextFindingPhase(c.from, c.facts), "%s with %+v", c.from, c.facts)
	}
}

func TestNextTrialPhase(t *testing.T) {
	for _, c := range []struct {
		from  statefile.TrialPhase
		facts trialFacts
		to    statefile.TrialPhase
	}{
		{statefile.TrialWorking, trialFacts{disrupting: true, settled: true, noWorse: true}, statefile.TrialWorking},
		{statefile.TrialWorking, trialFacts{settled: true, noWorse: true}, statefile.TrialWatching},
		{statefile.TrialWatching, trialFacts{disrupting: true, settled: true, noWorse: true}, statefile.TrialWorking},
		{statefile.TrialWatching, trialFacts{noWorse: true}, statefile.TrialWatching},
		{statefile.TrialWatching, trialFacts{settled: true}, statefile.TrialWatching},
		{statefile.TrialWatching, trialFacts{settled: true, noWorse: true, unfinished: true}, statefile.TrialWaiting},
		{statefile.TrialWatching, trialFacts{settled: true, noWorse: true}, statefile.TrialClosed},
		{statefile.TrialWaiting, trialFacts{settled: true}, statefile.TrialWaiting},
		{statefile.TrialWaiting, trialFacts{noWorse: true}, statefile.TrialClosed},
	} {
		require.Equal(t, c.to, nextTrialPhase(c.from, c.facts), "%s with %+v", c.from, c.facts)
	}
}

func TestHolding_EndsOnlyWhenEveryPartIsReverted(t *testing.T) {
	parts := []statefile.Part{{Kind: statefile.PartTalos, Revert: statefile.RevertDeclared}, {Kind: statefile.PartConfig}}
	record := &statefile.Trial{Findings: []statefile.Finding{{Phase: statefile.FindingFailed, Parts: parts}}}
	require.Len(t, Holding(record), 1)
	parts[1].Revert = statefile.RevertDone
	require.Empty(t, Holding(record))
}
