package reconcile

import (
	"slices"

	"ichor.maesh.dev/reconcile/internal/engine/core"
)

// revert is what undoes the changes of a held commit, although others have followed.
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
func (hk *historyKeeper) withRevert(o origin) origin {
	head := hk.revision.contents().Revision
	if len(o.changes) == 0 || o.revert.at == head.Commit {
		return o
	}
	o.revert = revert{at: head.Commit, commits: o.changes}
	var files []string
	for _, commit := range o.changes {
		files = append(files, hk.changeOf(commit).Machines...)
	}
	// A later commit that edits the same files, such as a failed correction, would make the revert conflict.
	separable := true
	for _, commit := range slices.Backward(hk.commitsAfter(o.changes[0])) {
		change := hk.changeOf(commit)
		if core.ContainsAny(change.Machines, files) {
			o.revert.commits = append([]string{commit}, o.revert.commits...)
			files = append(files, change.Machines...)
			separable = separable && !change.Management
		}
	}
	if !separable {
		o.revert.commits = nil
	}
	o.revert.done = hk.hasRestored(files, o.changes[len(o.changes)-1])
	return o
}

// commitsAfter returns the applied commit and those before it, back to but without the given one. It returns nil if that is too old.
func (hk *historyKeeper) commitsAfter(hash string) (later []string) {
	commit := hk.revision.contents().Revision
	for range maxSuspectSearch {
		if commit.Commit == hash {
			return later
		}
		if len(commit.Parents) == 0 {
			return nil
		}
		later = append(later, commit.Commit)
		parent, err := hk.agent.source.At(commit.Parents[0])
		if err != nil {
			return nil
		}
		commit = parent
	}
	return nil
}

// hasRestored reports whether the applied commit gives the machines the same from some files as the parent of an earlier one.
func (hk *historyKeeper) hasRestored(files []string, hash string) bool {
	commit, err := hk.agent.source.At(hash)
	if err != nil {
		return false
	}
	before, err := hk.agent.source.At(commit.Parents[0])
	if err != nil {
		return false
	}
	since := hk.agent.history.Load(hk.revision.contents().Revision).ChangeSince(hk.agent.history.LoadToCompare(before), hk.name)
	return !core.ContainsAny(since.Machines, files)
}

// revertedSuspects returns the commits with a finding whose changes the applied commit has undone.
func (hk *historyKeeper) revertedSuspects() (commits []string) {
	for commit, found := range hk.origins {
		hk.origins[commit] = hk.withRevert(found)
		if hk.origins[commit].revert.done {
			commits = append(commits, commit)
		}
	}
	return commits
}
