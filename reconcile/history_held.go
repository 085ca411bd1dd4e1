package reconcile

import (
	"slices"

	"ichor.maesh.dev/reconcile/internal/revisions"
	"ichor.maesh.dev/reconcile/internal/status"
	"ichor.maesh.dev/reconcile/internal/trial"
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
func (w *worker) traceHolds(state *statefile.State, history []statefile.HistoryEntry) {
	known := w.origins
	w.origins = map[string]origin{}
	for _, commit := range trial.SuspectCommits(state.Trial) {
		found, traced := known[commit]
		if !traced {
			found = w.originOf(commit, history)
		}
		w.origins[commit] = w.withRevert(found)
	}
}

// originOf returns the zero origin if the clone or the history no longer has the commit.
func (w *worker) originOf(hash string, history []statefile.HistoryEntry) origin {
	commit, err := w.agent.source.At(hash)
	if err != nil {
		return origin{}
	}
	found := origin{files: w.filesOf(commit)}
	previous, good := filesBefore(history, found.files)
	if previous == "" {
		return found
	}
	pushed := w.changesSince(previous, commit)
	candidates := w.changesSince(good, commit)
	if candidates == nil {
		candidates = pushed
	}
	for _, candidate := range candidates {
		// A revert must not undo a pause, a retention or a CA rotation that was committed in the meantime.
		change := w.changeOf(candidate)
		if len(change.Machines) > 0 && (!change.Management || slices.Contains(pushed, candidate)) {
			found.changes = append(found.changes, candidate)
		}
	}
	return found
}

// changeOf compares a commit, which has a parent, with the first one. It returns the zero Change if either is missing.
func (w *worker) changeOf(hash string) revisions.Change {
	commit, err := w.agent.source.At(hash)
	if err != nil {
		return revisions.Change{}
	}
	parent, err := w.agent.source.At(commit.Parents[0])
	if err != nil {
		return revisions.Change{}
	}
	return w.agent.history.Load(commit).ChangeSince(w.agent.history.LoadToCompare(parent), w.name)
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
func (w *worker) heldCommits(state *statefile.State) (held []status.HeldCommit) {
	for _, commit := range trial.HeldCommits(state) {
		if digest := w.origins[commit].files; digest != "" {
			held = append(held, status.HeldCommit{Hash: commit, Files: digest})
		}
	}
	return held
}

// changesOfHeld returns what the agent publishes about the origins, or nil if there are none.
func (w *worker) changesOfHeld() *statefile.HeldChanges {
	changes := statefile.HeldChanges{}
	_, held := w.origins[w.suspect.applied]
	if len(w.suspect.commits) > 1 && !held {
		changes[w.suspect.applied] = w.suspect.commits
	}
	for commit, found := range w.origins {
		if len(found.revert.commits) > 0 {
			changes[commit] = found.revert.commits
		}
	}
	if len(changes) == 0 {
		return nil
	}
	return &changes
}
