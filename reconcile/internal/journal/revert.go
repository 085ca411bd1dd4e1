package journal

import (
	"slices"

	"ichor.maesh.dev/reconcile/engine/core"
)

// revert is what undoes the causes of a hold, although other commits have followed.
type revert struct {
	// at is the applied commit that it is for.
	at string
	// commits are the arguments of 'git revert', the newest first. There are none if they are too many, or if
	// a later commit edits those files and also something that must stay, such as a pause.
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
	oldest := o.causes[len(o.causes)-1]
	base, commits := t.commitsBetween(oldest.parent, head, maxSearch)
	if base == nil {
		return o
	}
	var reverted []edit
	separable := true
	for _, commit := range commits {
		e := t.editOf(commit)
		switch {
		case slices.Contains(commitsOf(o.causes), e.commit):
			reverted = slices.Insert(reverted, 0, e)
		case slices.ContainsFunc(reverted, e.conflictsWith):
			// A later commit that edits the same files, such as a failed correction, would make the revert conflict.
			reverted = slices.Insert(reverted, 0, e)
			separable = separable && len(e.Management) == 0
		}
	}
	if separable && len(reverted) <= maxSuspects {
		o.revert.commits = commitsOf(reverted)
	}
	var edits []string
	for _, e := range reverted {
		edits = append(edits, e.Edits()...)
	}
	o.revert.done = t.restores(head.Commit, oldest.parent, edits)
	return o
}

// conflictsWith counts any two versions, because their lines are usually adjacent.
func (e edit) conflictsWith(other edit) bool {
	return core.ContainsAny(e.Files, other.Files) || e.Upgrades() && other.Upgrades()
}
