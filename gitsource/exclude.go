package gitsource

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/file/ignore"
)

// ExcludeFile returns the path of the checkout's info/exclude, which may not exist. A submodule has
// it outside its working tree, and linked worktrees share that of the main one.
func (c *Checkout) ExcludeFile() string {
	dir := filepath.Join(c.Dir, ".git")
	if target, isLink := readPointer(dir, "gitdir: "); isLink {
		dir = target
	}
	if common, isLinked := readPointer(filepath.Join(dir, "commondir"), ""); isLinked {
		dir = common
	}
	return filepath.Join(dir, "info", "exclude")
}

// readPointer returns the path that a file names after a prefix. A relative one starts at the file's directory.
func readPointer(file, prefix string) (string, bool) {
	text, err := os.ReadFile(file)
	target, found := strings.CutPrefix(strings.TrimRight(string(text), "\r\n"), prefix)
	if err != nil || !found {
		return "", false
	}
	if filepath.IsAbs(target) {
		return target, true
	}
	dir, err := filepath.EvalSymlinks(filepath.Dir(file))
	return filepath.Join(dir, target), err == nil
}

// excluded returns the patterns of info/exclude. Like Git, it does without a file that it cannot read.
func (c *Checkout) excluded() []ignore.Pattern {
	text, _ := os.ReadFile(c.ExcludeFile())
	return parsePatterns(".", text)
}

// Tracks reports whether the index has a file. The name is slash-separated and relative to the checkout root.
func (c *Checkout) Tracks(name string) (bool, error) {
	tracked, err := c.repository.trackedFiles()
	if err != nil {
		return false, fmt.Errorf("read the index of the checkout %s: %w", c.Dir, err)
	}
	return slices.ContainsFunc(tracked, func(other string) bool {
		return other == name || strings.EqualFold(other, name) && c.sameFile(other, name)
	}), nil
}

// sameFile is true for two spellings of a name on a file system that ignores case.
func (c *Checkout) sameFile(a, b string) bool {
	first, err := os.Lstat(filepath.Join(c.Dir, a))
	if err != nil {
		return false
	}
	second, err := os.Lstat(filepath.Join(c.Dir, b))
	return err == nil && os.SameFile(first, second)
}
