// Package locate finds the fleet for a command that was not given a directory.
//
// Commands search the fleet's directory for secrets and write to it, so a directory counts only if it
// has Ichor's files. Being the working directory, or a Git checkout, is not enough.
package locate

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/localpath"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/schema/teamfile"
)

// Source says how a fleet was found.
type Source int

// The sources. Named takes precedence over Here, and Here over Saved.
const (
	Nowhere Source = iota
	Named
	Here
	Saved
)

// Fleet is the place of a fleet.
type Fleet struct {
	// Dir is empty if Source is Nowhere.
	Dir    string
	Source Source
}

// ErrNotFound is the error of a command that needs a fleet and has none.
var ErrNotFound = errors.New("this directory has no fleet, and no checkout is saved")

// Search describes where to look.
type Search struct {
	// Dir is the working directory.
	Dir string
	// Home is the user's home directory, and Saved their saved checkout. Both may be empty.
	Home, Saved string
	// Paths are the saved directories of the fleet in a checkout. They are searched first.
	Paths []string
	// Base, if set, returns the files that the command compares a checkout with, or nil.
	Base func(*gitsource.Checkout) fs.FS
}

// Find returns the fleet of the working directory, or else the saved one.
func (s Search) Find() Fleet {
	if dir := s.here(); dir != "" {
		return Fleet{Dir: dir, Source: Here}
	}
	if _, err := os.Stat(s.Saved); err == nil {
		return Fleet{Dir: s.Saved, Source: Saved}
	}
	return Fleet{}
}

// here returns the directory of the fleet that the working directory belongs to, or "".
func (s Search) here() string {
	dir, err := filepath.Abs(s.Dir)
	if err != nil {
		return ""
	}
	dir = localpath.Resolved(dir)
	checkout, err := gitsource.OpenCheckout(dir)
	switch {
	case err != nil: // If the checkout is broken and has a fleet, the command reports that.
		return s.inPlainDirectory(dir)
	case s.containsHome(checkout.Dir):
		return s.inHomeCheckout(checkout, dir)
	}
	return s.inCheckout(checkout, dir, localpath.Resolved(checkout.Dir))
}

func (s Search) containsHome(dir string) bool { return s.Home != "" && localpath.Within(dir, s.Home) }

// inPlainDirectory never looks at a parent, because nothing marks the top of a plain directory.
func (s Search) inPlainDirectory(dir string) string {
	tree := os.DirFS(dir)
	// A home directory has copies of all sorts of things. It is a fleet only if 'ichor init' ran in it.
	if s.containsHome(dir) {
		files, _ := fs.Glob(tree, "clusters/*/cluster.yaml") // The pattern is valid.
		if !slices.ContainsFunc(files, func(name string) bool { return classify(tree, name) == cluster }) {
			return ""
		}
		return s.Dir
	}
	if (walk{tree: tree, limit: MaxEntriesOutsideGit}).best(".") == nothing {
		return ""
	}
	return s.Dir
}

// inCheckout returns the nearest directory with a cluster, from dir up to top.
func (s Search) inCheckout(checkout *gitsource.Checkout, dir, top string) string {
	start, err := filepath.Rel(top, dir)
	if err != nil || !filepath.IsLocal(start) {
		return s.inPlainDirectory(dir)
	}
	start = filepath.ToSlash(start)
	files := walk{tree: os.DirFS(top), likely: s.Paths}
	found := nothing
	for part := start; files.skip != "."; part = path.Dir(part) {
		found = max(found, files.best(part))
		if found == cluster && part != start {
			return filepath.Join(top, filepath.FromSlash(part))
		}
		if found == cluster {
			return s.Dir
		}
		files.skip = part
	}
	// A repository of policies has no cluster, and a change can delete every file of a fleet.
	if found == otherFile || hasFleet(headTree(checkout)) || s.Base != nil && hasFleet(s.Base(checkout)) {
		return s.Dir
	}
	return ""
}

// inHomeCheckout is inCheckout for a home directory, where Git usually tracks dotfiles and the
// untracked files are private. A CI job can also use its checkout as its home.
func (s Search) inHomeCheckout(checkout *gitsource.Checkout, dir string) string {
	top := localpath.Resolved(checkout.Dir)
	switch parts := committedParts(checkout); len(parts) {
	case 0:
		return s.inPlainDirectory(dir)
	case 1:
		fleet := filepath.Join(top, parts[0])
		if localpath.Within(fleet, dir) {
			return s.inCheckout(checkout, dir, fleet)
		}
		if plain := s.inPlainDirectory(dir); plain != "" {
			return plain
		}
		return fleet
	}
	return s.inCheckout(checkout, dir, top)
}

// committedParts returns the top-level directories of HEAD that have Ichor's documents. It has "."
// if the checkout itself is laid out as a fleet.
func committedParts(checkout *gitsource.Checkout) (parts []string) {
	tree := headTree(checkout)
	if tree == nil {
		return nil
	}
	for name := range (walk{tree: tree}).files(".") {
		part, _, isBelow := strings.Cut(name, "/")
		if !isBelow || part == "clusters" {
			part = "."
		}
		if path.Base(name) != teamfile.Name && !slices.Contains(parts, part) {
			parts = append(parts, part)
		}
	}
	return parts
}

// headTree returns nil for a checkout without commits.
func headTree(checkout *gitsource.Checkout) fs.FS {
	head, err := checkout.Revision("HEAD")
	if err != nil {
		return nil
	}
	return head.Tree
}

func hasFleet(tree fs.FS) bool { return tree != nil && walk{tree: tree}.best(".") != nothing }
