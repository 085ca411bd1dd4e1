package reconcile

import (
	"fmt"
	"slices"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/helper/xslices"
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
func (hk *historyKeeper) suspectCommit(history []statefile.HistoryEntry) string {
	applied := xslices.Filter(history, func(e statefile.HistoryEntry) bool { return e.Files != "" })
	if hk.revision.contents() == nil || len(applied) < 2 || applied[len(applied)-1].Result == statefile.ResultSuccess {
		hk.suspect = suspect{}
		return ""
	}
	head, bad := hk.revision.contents().Revision, applied[len(applied)-1]
	if hk.suspect.applied != head.Commit {
		hk.suspect = suspect{applied: head.Commit}
		good := lastGoodFiles(applied)
		if good != "" && good != bad.Files && hk.filesOf(head) == bad.Files {
			hk.suspect.commits = hk.changesSince(good, head)
		}
	}
	if len(hk.suspect.commits) != 1 {
		return ""
	}
	return hk.suspect.commits[0]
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
func (hk *historyKeeper) changesSince(good string, commit *gitsource.Revision) (changes []string) {
	for range maxSuspectSearch {
		if len(commit.Parents) == 0 {
			return nil
		}
		parent, err := hk.agent.source.At(commit.Parents[0])
		if err != nil {
			return nil
		}
		before := hk.filesOf(parent)
		if before != hk.filesOf(commit) {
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
func (hk *historyKeeper) filesOf(commit *gitsource.Revision) string {
	contents := hk.agent.history.Load(commit)
	if contents.Fleet.Cluster(hk.name) == nil {
		return ""
	}
	return fmt.Sprintf("%.8x", contents.Declared(hk.name))
}
