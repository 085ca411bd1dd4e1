package journal

import (
	"slices"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/reconcile/revisions"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
)

// maxSuspects is how many commits are named as suspects, or in one revert. If there are more, none is named.
const maxSuspects = 20

// edit is a commit, and what it has changed since the parent through which the cluster has reached it.
type edit struct {
	commit, parent string
	revisions.Change
}

func (t *Tracer) editOf(commit *gitsource.Revision) edit {
	parent := t.mainlineOf(commit)
	return edit{commit.Commit, parent, t.changeBetween(parent, commit.Commit)}
}

// unproved caches the edits between the files that last succeeded and the applied ones.
type unproved struct {
	good, applied string
	edits         []edit
	// tooMany is set if there are more edits than are listed. edits is then empty.
	tooMany bool
}

// Suspects returns the commits that may cause a failure, or nil. They are published before any
// failure, because a reader sees the state sooner than the heartbeat.
func (t *Tracer) Suspects(history []clusterstate.HistoryEntry) *statefile.Suspects {
	var found statefile.Suspects
	pending := t.unprovedEdits(history)
	if pending.tooMany {
		found.TooManySince = status.LastSuccess(history, clusterstate.Commit{}, "").Hash
	}
	for _, e := range pending.edits {
		if parts := t.partsOf(e.Change); len(parts) > 0 && !status.IsProven(history, e.commit) {
			found.Commits = append(found.Commits, statefile.SuspectCommit{Commit: e.commit, Parts: parts})
		}
	}
	found.Held = t.causesOfHolds()
	if found.Commits == nil && found.Held == nil && found.TooManySince == "" {
		return nil
	}
	return &found
}

// partsOf returns the value of SuspectCommit.Parts.
func (t *Tracer) partsOf(change revisions.Change) map[clusterstate.PartKind][]string {
	all := t.Applied().Cluster(t.Cluster).Machines
	parts := map[clusterstate.PartKind][]string{}
	for kind, names := range map[clusterstate.PartKind][]string{
		clusterstate.PartConfig: change.Config, clusterstate.PartTalos: change.Talos, clusterstate.PartKubernetes: change.Kubernetes,
	} {
		switch {
		case len(names) == 0:
		case len(names) == len(all):
			parts[kind] = []string{}
		default:
			parts[kind] = names
		}
	}
	return parts
}

// unprovedEdits returns the edits since the last success, the newest first.
func (t *Tracer) unprovedEdits(history []clusterstate.HistoryEntry) unproved {
	if t.Applied() == nil {
		return unproved{}
	}
	head := t.Applied().Revision
	good, applied := lastGoodFiles(history), t.FilesOf(head)
	if good == "" || applied == "" || good == applied {
		return unproved{}
	}
	if t.unproved.good != good || t.unproved.applied != applied {
		edits, tooMany := t.searchEdits(good, head)
		t.unproved = unproved{good, applied, t.withoutReverts(edits), tooMany}
	}
	return t.unproved
}

// lastGoodFiles returns the files that last succeeded, or "".
func lastGoodFiles(history []clusterstate.HistoryEntry) string {
	for _, e := range slices.Backward(history) {
		if e.Result == clusterstate.ResultSuccess && e.Files != "" {
			return e.Files
		}
	}
	return ""
}

// editsSince returns the commits that have changed the cluster's files since they were good, from
// commit backwards. It returns nil if it does not find those files, or if there are more than maxSuspects.
func (t *Tracer) editsSince(good string, commit *gitsource.Revision) []edit {
	edits, _ := t.searchEdits(good, commit)
	return edits
}

// searchEdits is editsSince, and also reports whether the search has stopped at one of its limits.
func (t *Tracer) searchEdits(good string, commit *gitsource.Revision) (edits []edit, tooMany bool) {
	for range maxSearch {
		parent := t.parentOf(commit)
		if parent == nil {
			return nil, false
		}
		before := t.FilesOf(parent)
		if before != t.FilesOf(commit) {
			edits = append(edits, t.editOf(commit))
		}
		if len(edits) > maxSuspects {
			return nil, true
		}
		if before == good {
			return edits, false
		}
		commit = parent
	}
	return nil, true
}

// withoutReverts drops each commit that a later one has undone, together with that one. Both lists have the newest first.
func (t *Tracer) withoutReverts(edits []edit) (left []edit) {
	for _, e := range slices.Backward(edits) {
		n := slices.IndexFunc(left, func(earlier edit) bool { return core.ContainsAny(earlier.Edits(), e.Edits()) })
		if n >= 0 && slices.Equal(left[n].Edits(), e.Edits()) && t.restores(e.commit, left[n].parent, e.Edits()) {
			left = slices.Delete(left, n, n+1)
			continue
		}
		left = slices.Insert(left, 0, e)
	}
	return left
}

// restores reports whether a commit has none of some edits that were made since an earlier one.
func (t *Tracer) restores(commit, earlier string, edits []string) bool {
	return !core.ContainsAny(t.changeBetween(earlier, commit).Edits(), edits)
}
