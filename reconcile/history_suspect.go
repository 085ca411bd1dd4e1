package reconcile

import (
	"fmt"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/xslices"
	"ichor.maesh.dev/statefile"
)

// maxSuspectSearch is how many later commits may leave the cluster's files as they are.
const maxSuspectSearch = 20

// suspect caches the search for the commit to revert.
type suspect struct{ applied, commit string }

// suspectCommit returns the commit whose revert restores the files that last succeeded, if the
// applied ones have not. Otherwise, or if several commits have changed them, it returns "".
// It is published before any failure, because a reader sees the state sooner than the heartbeat.
func (w *worker) suspectCommit(history []statefile.HistoryEntry) string {
	applied := xslices.Filter(history, func(e statefile.HistoryEntry) bool { return e.Files != "" })
	if w.good == nil || len(applied) < 2 {
		return ""
	}
	good, bad := applied[len(applied)-2], applied[len(applied)-1]
	if good.Result != statefile.ResultSuccess || bad.Result == statefile.ResultSuccess {
		return ""
	}
	if head := w.good.Revision; w.suspect.applied != head.Commit {
		w.suspect = suspect{applied: head.Commit, commit: w.commitThatChanged(head, good.Files, bad.Files)}
	}
	return w.suspect.commit
}

// commitThatChanged returns the newest commit that changed the cluster's files, if it changed them from good to bad.
func (w *worker) commitThatChanged(commit *gitsource.Revision, good, bad string) string {
	for range maxSuspectSearch {
		if w.filesOf(commit) != bad || len(commit.Parents) == 0 {
			return ""
		}
		parent, err := w.agent.source.At(commit.Parents[0])
		if err != nil {
			return ""
		}
		if w.filesOf(parent) == good && good != bad {
			return commit.Commit
		}
		commit = parent
	}
	return ""
}

// filesOf identifies the cluster's files as its history does. It returns "" if the commit lacks the cluster.
func (w *worker) filesOf(commit *gitsource.Revision) string {
	contents := w.agent.history.Load(commit)
	if contents.Fleet.Cluster(w.name) == nil {
		return ""
	}
	return fmt.Sprintf("%.8x", contents.Declared(w.name))
}
