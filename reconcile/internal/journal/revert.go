package journal

import (
	"slices"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/helper/xslices"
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
	reverted, separable := t.withLaterEdits(o.causes, head)
	if separable && len(reverted) <= maxSuspects {
		o.revert.commits = commitsOf(reverted)
	}
	var edits []string
	for _, e := range reverted {
		edits = append(edits, e.Edits()...)
	}
	o.revert.done = t.restores(head.Commit, o.causes[len(o.causes)-1].parent, edits)
	return o
}

// withLaterEdits adds to causes the commits up to head that would make their revert conflict, such as a failed
// correction. Both lists have the newest first. separable is false if they are too many, or one of those must stay.
func (t *Tracer) withLaterEdits(causes []edit, head *gitsource.Revision) (reverted []edit, separable bool) {
	_, commits := t.commitsBetween(causes[len(causes)-1].parent, head, maxSearch)
	onTheWay := xslices.Map(commits, func(commit *gitsource.Revision) string { return commit.Commit })
	// A pull or a force push can take a cause off that line, although its change is still in the files.
	if len(xslices.Without(commitsOf(causes), onTheWay)) > 0 {
		return causes, true
	}
	separable = true
	for _, commit := range commits {
		e := t.editOf(commit)
		switch {
		case slices.Contains(commitsOf(causes), e.commit):
			reverted = slices.Insert(reverted, 0, e)
		case slices.ContainsFunc(reverted, e.conflictsWith):
			reverted = slices.Insert(reverted, 0, e)
			separable = separable && len(reverted) <= maxSuspects && !t.mustStay(commit)
		}
	}
	return reverted, separable
}

// mustStay reports whether a commit has a change that must outlast the revert of an earlier one: a setting
// such as a pause in any cluster, or the upgrade of another cluster.
func (t *Tracer) mustStay(commit *gitsource.Revision) bool {
	parent := t.parentOf(commit)
	return parent == nil || len(t.editOf(commit).Management) > 0 || t.Commits.ManagesOthers(t.Cluster, parent, commit)
}

// conflictsWith counts any two versions, because their lines are usually adjacent.
func (e edit) conflictsWith(other edit) bool {
	return core.ContainsAny(e.Files, other.Files) || e.Upgrades() && other.Upgrades()
}
