package reconcile

import (
	"slices"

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
	previous, good := filesBefore(history, found.files)
	if previous == "" {
		return found
	}
	found.changes = w.changesSince(previous, commit)
	for _, earlier := range w.changesSince(good, commit) {
		if !slices.Contains(found.changes, earlier) && w.mayRevert(earlier) {
			found.changes = append(found.changes, earlier)
		}
	}
	return found
}

// mayRevert is false for a commit that a procedure has followed, such as a CA rotation or a removal.
// The agent would refuse its revert, and with it that of the others.
func (w *worker) mayRevert(hash string) bool {
	commit, err := w.agent.source.At(hash)
	if err != nil {
		return false
	}
	parent, err := w.agent.source.At(commit.Parents[0])
	if err != nil {
		return false
	}
	return w.agent.history.Load(commit).Membership(w.name) == w.agent.history.Load(parent).Membership(w.name)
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
