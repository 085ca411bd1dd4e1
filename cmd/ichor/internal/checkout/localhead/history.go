package localhead

import (
	"crypto/sha256"
	"io/fs"
	"maps"
	"path"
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
	ours, err := digests(h.revision.Tree)
	if err != nil {
		return false
	}
	theirs, err := digests(other.Tree)
	return err == nil && maps.Equal(ours, theirs)
}

// digests returns the digest of each regular file, except those of operations.
func digests(tree fs.FS) (map[string][sha256.Size]byte, error) {
	files := map[string][sha256.Size]byte{}
	err := fs.WalkDir(tree, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() || path.Base(path.Dir(name)) == "operations" {
			return err
		}
		data, err := fs.ReadFile(tree, name)
		files[name] = sha256.Sum256(data)
		return err
	})
	return files, err
}
