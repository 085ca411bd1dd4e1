package trial

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
)

func TestNextFindingPhase(t *testing.T) {
	for _, c := range []struct {
		from  clusterstate.FindingPhase
		facts findingFacts
		to    clusterstate.FindingPhase
	}{
		{clusterstate.FindingNoticed, findingFacts{}, clusterstate.FindingNoticed},
		{clusterstate.FindingNoticed, findingFacts{persists: true}, clusterstate.FindingOpen},
		{clusterstate.FindingOpen, findingFacts{persists: true, reverted: true}, clusterstate.FindingOpen},
		{clusterstate.FindingOpen, findingFacts{overdue: true}, clusterstate.FindingFailed},
		{clusterstate.FindingFailed, findingFacts{overdue: true}, clusterstate.FindingFailed},
		{clusterstate.FindingOpen, findingFacts{newerCommit: true}, clusterstate.FindingOpen},
		{clusterstate.FindingOpen, findingFacts{overdue: true, newerCommit: true}, clusterstate.FindingRetrying},
		{clusterstate.FindingRetrying, findingFacts{overdue: true, newerCommit: true}, clusterstate.FindingFailed},
		{clusterstate.FindingFailed, findingFacts{reverted: true, awaitsRevert: true}, clusterstate.FindingFailed},
		{clusterstate.FindingFailed, findingFacts{reverted: true}, clusterstate.FindingOutlasted},
		{clusterstate.FindingRetrying, findingFacts{reverted: true}, clusterstate.FindingRetrying},
		{clusterstate.FindingRetrying, findingFacts{overdue: true}, clusterstate.FindingFailed},
		{clusterstate.FindingRetrying, findingFacts{overdue: true, reverted: true}, clusterstate.FindingOutlasted},
		{clusterstate.FindingOutlasted, findingFacts{reverted: true, awaitsRevert: true}, clusterstate.FindingOutlasted},
		{clusterstate.FindingOutlasted, findingFacts{}, clusterstate.FindingFailed},
	} {
		require.Equal(t, c.to, nextFindingPhase(c.from, c.facts), "%s with %+v", c.from, c.facts)
	}
}

func TestNextTrialPhase(t *testing.T) {
	for _, c := range []struct {
		from  clusterstate.TrialPhase
		facts trialFacts
		to    clusterstate.TrialPhase
	}{
		{clusterstate.TrialWorking, trialFacts{disrupting: true, settled: true, noWorse: true}, clusterstate.TrialWorking},
		{clusterstate.TrialWorking, trialFacts{settled: true, noWorse: true}, clusterstate.TrialWatching},
		{clusterstate.TrialWatching, trialFacts{disrupting: true, settled: true, noWorse: true}, clusterstate.TrialWorking},
		{clusterstate.TrialWatching, trialFacts{noWorse: true}, clusterstate.TrialWatching},
		{clusterstate.TrialWatching, trialFacts{settled: true}, clusterstate.TrialWatching},
		{clusterstate.TrialWatching, trialFacts{settled: true, noWorse: true, unfinished: true}, clusterstate.TrialWaiting},
		{clusterstate.TrialWatching, trialFacts{settled: true, noWorse: true}, clusterstate.TrialClosed},
		{clusterstate.TrialWaiting, trialFacts{settled: true}, clusterstate.TrialWaiting},
		{clusterstate.TrialWaiting, trialFacts{noWorse: true}, clusterstate.TrialClosed},
	} {
		require.Equal(t, c.to, nextTrialPhase(c.from, c.facts), "%s with %+v", c.from, c.facts)
	}
}

func TestHolding_EndsOnlyWhenEveryPartIsReverted(t *testing.T) {
	parts := []clusterstate.Part{{Kind: clusterstate.PartTalos, Revert: clusterstate.RevertDeclared}, {Kind: clusterstate.PartConfig}}
	record := &clusterstate.Trial{Findings: []clusterstate.Finding{{Phase: clusterstate.FindingFailed, Parts: parts}}}
	require.Len(t, Holding(record), 1)
	parts[1].Revert = clusterstate.RevertDone
	require.Empty(t, Holding(record))
}
