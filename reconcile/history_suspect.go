package reconcile

import (
	"fmt"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/xslices"
	"ichor.maesh.dev/statefile"
)

// maxSuspectSearch is how many commits are searched for the ones to revert.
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
		w.suspect = suspect{applied: head.Commit}
		changes := w.changesSince(good.Files, head)
		if len(changes) == 1 && w.filesOf(head) == bad.Files {
			w.suspect.commit = changes[0]
		}
	}
	return w.suspect.commit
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
