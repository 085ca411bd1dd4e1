package reconcile

import (
	"ichor.maesh.dev/reconcile/internal/trial"
	"ichor.maesh.dev/statefile"
)

// origin is what brought the change of a held commit.
type origin struct {
	// files identifies the cluster's files at that commit, as its history does.
	files string
	// changes are the commits that led to those files from the last ones that succeeded, the newest first.
	// Any of them may be the cause, because a fault can show late, and an accept changes no machine itself.
	changes []string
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
		w.origins[commit] = found
	}
}

// originOf returns the zero origin if the clone or the history no longer has the commit.
func (w *worker) originOf(hash string, history []statefile.HistoryEntry) origin {
	commit, err := w.agent.source.At(hash)
	if err != nil {
		return origin{}
	}
	found := origin{files: w.filesOf(commit)}
	if good := filesBefore(history, found.files); good != "" {
		found.changes = w.changesSince(good, commit)
	}
	return found
}

// filesBefore returns the files that last succeeded before the given ones were applied. If none has, as after
// an adoption, it returns the first ones that were applied.
func filesBefore(history []statefile.HistoryEntry, held string) (good string) {
	var lastGood string
	for _, e := range history {
		if e.Files == held {
			good = lastGood
		} else if lastGood == "" || e.Files != "" && e.Result == statefile.ResultSuccess {
			lastGood = e.Files
		}
	}
	return good
}

// filesOfHeld returns the digests of the files at the commits that the status shows as held.
func (w *worker) filesOfHeld(state *statefile.State) (files []string) {
	for _, commit := range trial.HeldCommits(state) {
		if digest := w.origins[commit].files; digest != "" {
			files = append(files, digest)
		}
	}
	return files
}

// changesOfHeld returns what the agent publishes about the origins, or nil if there are none.
func (w *worker) changesOfHeld() *statefile.HeldChanges {
	changes := statefile.HeldChanges{}
	for commit, found := range w.origins {
		if len(found.changes) > 0 {
			changes[commit] = found.changes
		}
	}
	if len(changes) == 0 {
		return nil
	}
	return &changes
}
