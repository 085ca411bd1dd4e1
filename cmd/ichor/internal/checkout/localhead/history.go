package localhead

import (
	"path"
	"slices"
)

// relation is how a revision's history relates to HEAD.
type relation int

const (
	// unknown means that the checkout lacks the revision, or the history between the two.
	unknown relation = iota
	isHead
	followsHead
	lacksHead
)

func (r relation) hasHead() bool { return r == isHead || r == followsHead }

func (h *Head) relationOf(name string) relation {
	if _, known := h.relations[name]; !known {
		h.relations[name] = h.readRelation(name)
	}
	return h.relations[name]
}

func (h *Head) readRelation(name string) relation {
	other, err := h.checkout.Revision(name)
	if err != nil {
		return unknown
	}
	if other.Commit == h.revision.Commit {
		return isHead
	}
	base, err := h.checkout.Parted(h.revision, other)
	if err != nil && h.checkout.Shallow() {
		return unknown
	}
	if err == nil && base.Commit == h.revision.Commit {
		return followsHead
	}
	return lacksHead
}

// hasFilesOf reports whether HEAD differs from a commit only in its operations, which have their own status.
func (h *Head) hasFilesOf(commit string) bool {
	if _, known := h.sameFiles[commit]; !known {
		h.sameFiles[commit] = h.compareFiles(commit)
	}
	return h.sameFiles[commit]
}

func (h *Head) compareFiles(commit string) bool {
	other, err := h.checkout.Revision(commit)
	if err != nil {
		return false
	}
	changed, err := h.checkout.Changed(other, h.revision)
	isOperation := func(file string) bool { return path.Base(path.Dir(file)) == "operations" }
	return err == nil && !slices.ContainsFunc(changed, func(file string) bool { return !isOperation(file) })
}
