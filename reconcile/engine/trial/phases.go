package trial

import (
	"ichor.maesh.dev/statefile"
)

// findingFacts decide the next phase of a finding that a comparison still has.
type findingFacts struct {
	// persists is set once it is older than a pod's usual restart.
	persists bool
	// overdue is set once its timeout has ended.
	overdue bool
	// newerCommit is set if a commit has followed the held one.
	newerCommit bool
	// reverted is set if Git has reverted all of its parts.
	reverted bool
	// awaitsRevert is set if its machine has yet to get that revert.
	awaitsRevert bool
}

// nextFindingPhase has every transition but the one from Failed to Retrying, which a call makes.
func nextFindingPhase(phase statefile.FindingPhase, f findingFacts) statefile.FindingPhase {
	switch phase {
	case statefile.FindingNoticed:
		if f.persists {
			return statefile.FindingOpen
		}
	case statefile.FindingOpen:
		if f.overdue && f.newerCommit {
			return statefile.FindingRetrying // That commit gets its own time to repair the workload.
		}
		if f.overdue {
			return nextFindingPhase(statefile.FindingFailed, f)
		}
	case statefile.FindingRetrying:
		if f.overdue {
			return nextFindingPhase(statefile.FindingFailed, f)
		}
	case statefile.FindingFailed:
		if f.reverted && !f.awaitsRevert {
			return statefile.FindingOutlasted
		}
	case statefile.FindingOutlasted:
		if !f.reverted {
			return statefile.FindingFailed
		}
	}
	return phase
}

// comparedPhase returns the phase of a compared machine that has these findings.
func comparedPhase(findings []statefile.Finding) statefile.MachinePhase {
	if len(findings) == 0 {
		return statefile.MachinePassed
	}
	phase := statefile.MachineReverted
	for _, f := range findings {
		if f.Phase == statefile.FindingFailed {
			return statefile.MachineFailed
		}
		if f.Phase != statefile.FindingOutlasted {
			phase = statefile.MachineChecking
		}
	}
	return phase
}

// trialFacts decide the next phase of a whole change.
type trialFacts struct {
	// disrupting is set while Ichor's own work can keep pods from running.
	disrupting bool
	// settled is set once the phase has lasted for the settling time.
	settled bool
	// noWorse is set if this decision has compared the workloads, and no finding remains to be awaited.
	noWorse bool
	// unfinished is set while a machine has yet to get something that Git declares.
	unfinished bool
}

// nextTrialPhase has every transition but the one from any phase to Working, which a call makes.
func nextTrialPhase(phase statefile.TrialPhase, f trialFacts) statefile.TrialPhase {
	switch phase {
	case statefile.TrialWorking:
		if !f.disrupting {
			return statefile.TrialWatching
		}
	case statefile.TrialWatching:
		if f.disrupting {
			return statefile.TrialWorking
		}
		if f.settled && f.noWorse {
			return nextTrialPhase(statefile.TrialWaiting, f)
		}
	case statefile.TrialWaiting:
		if f.noWorse && !f.unfinished {
			return statefile.TrialClosed
		}
	}
	return phase
}
