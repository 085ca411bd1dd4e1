package reconcile

import (
	"fmt"
	"slices"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/xslices"
	"ichor.maesh.dev/statefile"
)

// maxSuspectSearch is how many commits are searched for the ones to revert.
const maxSuspectSearch = 20

// suspect caches the search for the commits that may have caused a failure.
type suspect struct {
	applied string
	// commits have changed the cluster's files since they last succeeded, the newest first.
	commits []string
}

// suspectCommit finds the suspects, if the applied files have not succeeded. It returns the commit if there
// is exactly one, and else "". They are published before any failure, because a reader sees the state
// sooner than the heartbeat.
func (w *worker) suspectCommit(history []statefile.HistoryEntry) string {
	applied := xslices.Filter(history, func(e statefile.HistoryEntry) bool { return e.Files != "" })
	if w.good == nil || len(applied) < 2 || applied[len(applied)-1].Result == statefile.ResultSuccess {
		w.suspect = suspect{}
		return ""
	}
	head, bad := w.good.Revision, applied[len(applied)-1]
	if w.suspect.applied != head.Commit {
		w.suspect = suspect{applied: head.Commit}
		good := lastGoodFiles(applied)
		if good != "" && good != bad.Files && w.filesOf(head) == bad.Files {
			w.suspect.commits = w.changesSince(good, head)
		}
	}
	if len(w.suspect.commits) != 1 {
		return ""
	}
	return w.suspect.commits[0]
}

// lastGoodFiles returns the files that last succeeded, or "".
func lastGoodFiles(history []statefile.HistoryEntry) string {
	for _, e := range slices.Backward(history) {
		if e.Result == statefile.ResultSuccess {
			return e.Files
		}
	}
	return ""
}

// changesSince returns the commits that have changed the cluster's files since they were good, from
// commit backwards. It returns nil if it does not find those files.
func (w *worker) changesSince(good string, commit *gitsource.Revision) (changes []string) {
	for range maxSuspectSearch {
		if len(commit.Parents) == 0 {
			return nil
		}
		parent, err := w.agent.source.At(commit.Parents[0])
		if err != nil {
			return nil
		}
		before := w.filesOf(parent)
		if before != w.filesOf(commit) {
			changes = append(changes, commit.Commit)
		}
		if before == good {
			return changes
		}
		commit = parent
	}
	return nil
}

// filesOf identifies the cluster's files as its history does. It returns "" if the commit lacks the cluster.
func (w *worker) filesOf(commit *gitsource.Revision) string {
	contents := w.agent.history.Load(commit)
	if contents.Fleet.Cluster(w.name) == nil {
		return ""
	}
	return fmt.Sprintf("%.8x", contents.Declared(w.name))
}
