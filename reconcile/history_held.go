package reconcile

import (
	"slices"

	"ichor.maesh.dev/reconcile/internal/engine/trial"
	"ichor.maesh.dev/reconcile/internal/report/status"
	"ichor.maesh.dev/reconcile/internal/revisions"
	"ichor.maesh.dev/statefile"
)

// origin is what brought the change of a held commit.
type origin struct {
	// files identifies the cluster's files at that commit, as its history does.
	files string
	// changes are the commits that have changed machines between the last success and that one, the newest first.
	// Any of them may be the cause, because a fault can show late, and an accept changes no machine itself.
	changes []string
	// revert is what undoes those changes at the applied commit.
	revert revert
}

// traceHolds finds the origin of each commit that has a finding. It does so before the status shows
// the hold, because a reader sees the state sooner than the heartbeat.
func (hk *historyKeeper) traceHolds(state *statefile.State, history []statefile.HistoryEntry) {
	known := hk.origins
	hk.origins = map[string]origin{}
	for _, commit := range trial.SuspectCommits(state.Trial) {
		found, traced := known[commit]
		if !traced {
			found = hk.originOf(commit, history)
		}
		hk.origins[commit] = hk.withRevert(found)
	}
}

// originOf returns the zero origin if the clone or the history no longer has the commit.
func (hk *historyKeeper) originOf(hash string, history []statefile.HistoryEntry) origin {
	commit, err := hk.agent.source.At(hash)
	if err != nil {
		return origin{}
	}
	found := origin{files: hk.filesOf(commit)}
	previous, good := filesBefore(history, found.files)
	if previous == "" {
		return found
	}
	pushed := hk.changesSince(previous, commit)
	candidates := hk.changesSince(good, commit)
	if candidates == nil {
		candidates = pushed
	}
	for _, candidate := range candidates {
		// A revert must not undo a pause, a retention or a CA rotation that was committed in the meantime.
		change := hk.changeOf(candidate)
		if len(change.Machines) > 0 && (!change.Management || slices.Contains(pushed, candidate)) {
			found.changes = append(found.changes, candidate)
		}
	}
	return found
}

// changeOf compares a commit, which has a parent, with the first one. It returns the zero Change if either is missing.
func (hk *historyKeeper) changeOf(hash string) revisions.Change {
	commit, err := hk.agent.source.At(hash)
	if err != nil {
		return revisions.Change{}
	}
	parent, err := hk.agent.source.At(commit.Parents[0])
	if err != nil {
		return revisions.Change{}
	}
	return hk.agent.history.Load(commit).ChangeSince(hk.agent.history.LoadToCompare(parent), hk.name)
}

// filesBefore returns the files that were applied just before the held ones, and those that had last succeeded
// then. If none had, as after an adoption, good are the first ones that were applied.
func filesBefore(history []statefile.HistoryEntry, held string) (previous, good string) {
	var last, lastGood string
	for _, e := range history {
		if e.Files == "" {
			continue
		}
		if e.Files == held {
			previous, good = last, lastGood
			continue
		}
		last = e.Files
		if lastGood == "" || e.Result == statefile.ResultSuccess {
			lastGood = e.Files
		}
	}
	return previous, good
}

// heldCommits returns the commits that the status shows as held, if their files are known.
func (hk *historyKeeper) heldCommits(state *statefile.State) (held []status.HeldCommit) {
	for _, commit := range trial.HeldCommits(state) {
		if digest := hk.origins[commit].files; digest != "" {
			held = append(held, status.HeldCommit{Hash: commit, Files: digest})
		}
	}
	return held
}

// changesOfHeld returns what the agent publishes about the origins, or nil if there are none.
func (hk *historyKeeper) changesOfHeld() *statefile.HeldChanges {
	changes := statefile.HeldChanges{}
	_, held := hk.origins[hk.suspect.applied]
	if len(hk.suspect.commits) > 1 && !held {
		changes[hk.suspect.applied] = hk.suspect.commits
	}
	for commit, found := range hk.origins {
		if len(found.revert.commits) > 0 {
			changes[commit] = found.revert.commits
		}
	}
	if len(changes) == 0 {
		return nil
	}
	return &changes
}
