package journal

import (
	"slices"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/reconcile/revisions"
	"ichor.maesh.dev/statefile/clusterstate"
)

// refusal is a refused commit, the origins of its findings, and the commits whose revert undoes those.
type refusal struct {
	commit           string
	origins, reverts []string
}

// revertOfRefusal returns the arguments of 'git revert', the newest first, or nil if no command is known. refused may be nil.
func (t *Tracer) revertOfRefusal(refused *clusterstate.RefusedRevision) []string {
	if refused == nil || len(refused.Origins) == 0 {
		return nil
	}
	if t.refusal.commit != refused.Commit || !slices.Equal(t.refusal.origins, refused.Origins) {
		t.refusal = refusal{refused.Commit, refused.Origins, t.withConflicting(refused.Origins, refused.Commit)}
	}
	return t.refusal.reverts
}

// withConflicting adds to origins the commits up to tip that edit the same files. It returns nil if they are too many,
// or if one of them also changes something else. It compares files, because a refused commit may not load.
func (t *Tracer) withConflicting(origins []string, tip string) (reverts []string) {
	newest, err := t.Source.At(tip)
	if err != nil {
		return nil
	}
	oldest, commits := t.commitsBetween(origins[len(origins)-1], newest, maxSearch)
	if oldest == nil {
		return nil
	}
	var files []string
	parent := t.parentOf(oldest)
	for _, commit := range slices.Concat([]*gitsource.Revision{oldest}, commits) {
		isOrigin := slices.Contains(origins, commit.Commit)
		if parent == nil {
			return nil
		}
		if isOrigin || revisions.DiffersIn(parent, commit, files) {
			changed, err := revisions.ChangedFiles(parent, commit)
			if err != nil || len(reverts) == maxSuspects {
				return nil
			}
			others := slices.DeleteFunc(changed, func(file string) bool { return slices.Contains(files, file) })
			if !isOrigin && (len(others) > 0 || t.mustStay(commit)) {
				return nil
			}
			files = append(files, others...)
			reverts = slices.Insert(reverts, 0, commit.Commit)
		}
		parent = commit
	}
	return reverts
}
