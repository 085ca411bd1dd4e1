package journal

import (
	"maps"
	"slices"
	"sync"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/reconcile/revisions"
	"ichor.maesh.dev/statefile/clusterstate"
)

// FatesOf returns what the applied commit has left of each commit that has yet to land.
func (t *Tracer) FatesOf(history []clusterstate.HistoryEntry) map[string]status.Fate {
	// A commit that was passed over has no fate, but it may have undone another.
	applied := xslices.Filter(history, func(e clusterstate.HistoryEntry) bool { return e.Files != "" || e.WasPassedOver() })
	newest := applied[len(applied)-1]
	if t.fatesAt == newest.Hash {
		return t.fates
	}
	t.fatesAt = newest.Hash
	t.fates = map[string]status.Fate{}
	lines := make([]func() revisions.Lines, len(applied))
	for n := 1; n < len(applied); n++ {
		lines[n] = sync.OnceValue(func() revisions.Lines { return t.linesBetween(applied[n-1].Hash, applied[n].Hash) })
	}
	for n := len(applied) - 2; n > 0 && applied[n].Result != clusterstate.ResultSuccess; n-- {
		e := applied[n]
		if !e.LandedAt.IsZero() || e.Result == clusterstate.ResultObserved || e.WasPassedOver() {
			continue
		}
		fate := t.fateOf(applied[n-1].Hash, e.Hash, newest.Hash)
		// A file that another commit has edited too does not show a revert as a whole.
		if fate == status.Edited && staysUndone(lines[n](), lines[n+1:]) {
			fate = status.Reverted
		}
		if fate == status.Edited && t.overwrites(applied[n-1].Hash, e.Hash, newest.Hash) {
			fate = status.Overwritten
		}
		t.fates[e.Hash] = fate
	}
	return t.fates
}

// fateOf compares the change from before to commit with a later commit.
func (t *Tracer) fateOf(before, commit, later string) status.Fate {
	edits := func(from, to string) []string {
		change := t.changeBetween(from, to)
		return append(change.Edits(), change.Management...)
	}
	own := edits(before, commit)
	switch {
	case !core.ContainsAny(edits(commit, later), own):
		return status.Kept
	case !core.ContainsAny(edits(before, later), own):
		return status.Reverted
	}
	// A freeze or pause that came with a change may outlast it.
	ofMachines := t.changeBetween(before, commit).Edits()
	if len(ofMachines) > 0 && !core.ContainsAny(edits(before, later), ofMachines) {
		return status.Reverted
	}
	return status.Edited
}

// overwrites reports whether a later commit has replaced a line of the change from before to commit.
func (t *Tracer) overwrites(before, commit, later string) bool {
	// The end of a freeze or pause that came with a change leaves that change in place.
	ofMachines := t.changeBetween(before, commit).Edits()
	if len(ofMachines) > 0 && t.restores(later, commit, ofMachines) {
		return false
	}
	return t.linesBetween(commit, later).Overwrites(t.linesBetween(before, commit))
}

// staysUndone reports whether a later commit undoes a change, and none makes it again. later has the oldest first.
func staysUndone(change revisions.Lines, later []func() revisions.Lines) bool {
	for _, lines := range slices.Backward(later) {
		if maps.Equal(lines(), change) {
			return false
		}
		if lines().Undoes(change) {
			return true
		}
	}
	return false
}

// linesBetween compares the text of two commits. It returns nil if the clone lacks either.
func (t *Tracer) linesBetween(from, to string) revisions.Lines {
	earlier, err := t.Source.At(from)
	if err != nil {
		return nil
	}
	later, err := t.Source.At(to)
	if err != nil {
		return nil
	}
	return t.Commits.LoadToCompare(later).LinesSince(t.Commits.LoadToCompare(earlier), t.Cluster)
}
