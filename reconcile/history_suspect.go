package reconcile

import (
	"fmt"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/xslices"
	"ichor.maesh.dev/statefile"
)

// maxSuspectSearch is how many commits are searched for the ones to revert.
const maxSuspectSearch = 20

// suspect caches the search for the commits to revert.
type suspect struct {
	applied string
	// commits are the arguments of 'git revert', or nil if only a person can tell.
	commits []string
}

// suspectCommit finds the commits whose revert restores the files that last succeeded, if the applied
// ones have not. It returns the commit if there is exactly one, and else "".
// They are published before any failure, because a reader sees the state sooner than the heartbeat.
func (w *worker) suspectCommit(history []statefile.HistoryEntry) string {
	applied := xslices.Filter(history, func(e statefile.HistoryEntry) bool { return e.Files != "" })
	if w.good == nil || len(applied) < 2 || applied[len(applied)-1].Result == statefile.ResultSuccess {
		w.suspect = suspect{}
		return ""
	}
	if head := w.good.Revision; w.suspect.applied != head.Commit && w.filesOf(head) == applied[len(applied)-1].Files {
		w.suspect = suspect{applied: head.Commit, commits: w.commitsSinceSuccess(head, applied)}
	}
	if w.suspect.applied != w.good.Revision.Commit || len(w.suspect.commits) != 1 {
		return ""
	}
	return w.suspect.commits[0]
}

// commitsSinceSuccess returns all of them if there are several, because a revert of only the newest
// would send a config again that has already failed.
func (w *worker) commitsSinceSuccess(head *gitsource.Revision, history []statefile.HistoryEntry) []string {
	if previous := history[len(history)-2]; previous.Result == statefile.ResultSuccess {
		if changes := w.changesSince(previous.Files, head); len(changes) == 1 {
			return changes
		}
	}
	found := w.withRevert(w.originOf(head.Commit, history))
	if found.partial || found.revert.done {
		return nil
	}
	return found.revert.commits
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
