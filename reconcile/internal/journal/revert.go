package journal

import (
	"slices"

	"ichor.maesh.dev/reconcile/engine/core"
)

// revert is what undoes the causes of a hold, although other commits have followed.
type revert struct {
	// at is the applied commit that it is for.
	at string
	// commits are the arguments of 'git revert', the newest first. There are none if a later
	// commit edits those files and also something that must stay, such as a pause.
	commits []string
	// done is set if the changed files are as they were before.
	done bool
}

// withRevert returns an origin whose revert is for the applied commit.
func (t *Tracer) withRevert(o origin) origin {
	head := t.Applied().Revision
	if len(o.causes) == 0 || o.revert.at == head.Commit {
		return o
	}
	o.revert = revert{at: head.Commit}
	reverted := slices.Clone(o.causes)
	// A later commit that edits the same files, such as a failed correction, would make the revert conflict.
	separable := true
	for _, later := range slices.Backward(t.editsAfter(o.causes[0].commit)) {
		if slices.ContainsFunc(reverted, later.conflictsWith) {
			reverted = slices.Insert(reverted, 0, later)
			separable = separable && len(later.Management) == 0
		}
	}
	if separable {
		o.revert.commits = commitsOf(reverted)
	}
	var edits []string
	for _, e := range reverted {
		edits = append(edits, e.Edits()...)
	}
	o.revert.done = t.restores(head.Commit, o.causes[len(o.causes)-1].parent, edits)
	return o
}

// conflictsWith counts any two versions, because their lines are usually adjacent.
func (e edit) conflictsWith(other edit) bool {
	return core.ContainsAny(e.Files, other.Files) || e.Upgrades() && other.Upgrades()
}

// editsAfter returns the applied commit and those before it, back to but without the given one. It returns nil if that is too old.
func (t *Tracer) editsAfter(hash string) (later []edit) {
	commit := t.Applied().Revision
	for range maxSuspectSearch {
		if commit.Commit == hash {
			return later
		}
		parent := t.parentOf(commit)
		if parent == nil {
			return nil
		}
		later = append(later, t.editOf(commit))
		commit = parent
	}
	return nil
}
