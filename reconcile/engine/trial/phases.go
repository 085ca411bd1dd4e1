package trial

import "ichor.maesh.dev/statefile/clusterstate"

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
func nextFindingPhase(phase clusterstate.FindingPhase, f findingFacts) clusterstate.FindingPhase {
	switch phase {
	case clusterstate.FindingNoticed:
		if f.persists {
			return clusterstate.FindingOpen
		}
	case clusterstate.FindingOpen:
		if f.overdue && f.newerCommit {
			return clusterstate.FindingRetrying // That commit gets its own time to repair the workload.
		}
		if f.overdue {
			return nextFindingPhase(clusterstate.FindingFailed, f)
		}
	case clusterstate.FindingRetrying:
		if f.overdue {
			return nextFindingPhase(clusterstate.FindingFailed, f)
		}
	case clusterstate.FindingFailed:
		if f.reverted && !f.awaitsRevert {
			return clusterstate.FindingOutlasted
		}
	case clusterstate.FindingOutlasted:
		if !f.reverted {
			return clusterstate.FindingFailed
		}
	}
	return phase
}

// comparedPhase returns the phase of a compared machine that has these findings.
func comparedPhase(findings []clusterstate.Finding) clusterstate.MachinePhase {
	if len(findings) == 0 {
		return clusterstate.MachinePassed
	}
	phase := clusterstate.MachineReverted
	for _, f := range findings {
		if f.Phase == clusterstate.FindingFailed {
			return clusterstate.MachineFailed
		}
		if f.Phase != clusterstate.FindingOutlasted {
			phase = clusterstate.MachineChecking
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
func nextTrialPhase(phase clusterstate.TrialPhase, f trialFacts) clusterstate.TrialPhase {
	switch phase {
	case clusterstate.TrialWorking:
		if !f.disrupting {
			return clusterstate.TrialWatching
		}
	case clusterstate.TrialWatching:
		if f.disrupting {
			return clusterstate.TrialWorking
		}
		if f.settled && f.noWorse {
			return nextTrialPhase(clusterstate.TrialWaiting, f)
		}
	case clusterstate.TrialWaiting:
		if f.noWorse && !f.unfinished {
			return clusterstate.TrialClosed
		}
	}
	return phase
}
