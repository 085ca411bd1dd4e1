package locate

import (
	"io/fs"
	"iter"
	"path"
	"regexp"
	"strings"

	"ichor.maesh.dev/internal/file/boundedfile"
	"ichor.maesh.dev/schema/teamfile"
)

// MaxEntriesOutsideGit is far above the few thousand files of a fleet with 1,000 machines.
const MaxEntriesOutsideGit = 50_000

// evidence is how strongly a file indicates a fleet.
type evidence int

const (
	nothing evidence = iota
	// otherFile is one of Ichor's files that declares no cluster.
	otherFile
	cluster
)

// These also match a document that does not decode, whose errors must be reported.
var (
	clusterKind = regexp.MustCompile(`\bkind["']?:\s*["']?TalosCluster\b`)
	ownVersion  = regexp.MustCompile(`\bapiVersion["']?:\s*["']?ichor\.maesh\.dev/`)
)

func classify(tree fs.FS, name string) evidence {
	if path.Base(name) == teamfile.Name {
		return otherFile
	}
	if extension := path.Ext(name); extension != ".yaml" && extension != ".yml" {
		return nothing
	}
	data, _ := boundedfile.ReadFS(tree, name) // The loader reports unreadable files.
	switch {
	case clusterKind.Match(data):
		return cluster
	case ownVersion.Match(data):
		return otherFile
	}
	return nothing
}

// ContainsCluster reports whether a file below dir declares a cluster.
func ContainsCluster(tree fs.FS, dir string) bool { return walk{tree: tree}.best(dir) == cluster }

// walk looks for Ichor's files. It leaves out hidden names, as the loader does, and other checkouts.
type walk struct {
	tree fs.FS
	// skip is a directory that was searched already.
	skip string
	// likely are the directories that probably have the fleet. Thousands of other files may sort before them.
	likely []string
	// limit, if set, ends the walk after that many entries.
	limit int
}

// best returns the strongest evidence below dir.
func (w walk) best(dir string) evidence {
	for _, likely := range w.likely {
		likely = path.Clean(likely)
		isBelow := dir == "." || strings.HasPrefix(likely, dir+"/")
		if isBelow && !w.isCheckout(likely) && ContainsCluster(w.tree, likely) {
			return cluster
		}
	}
	best := nothing
	for _, found := range w.files(dir) {
		if found == cluster {
			return cluster
		}
		best = found
	}
	return best
}

// files yields Ichor's files below dir.
func (w walk) files(dir string) iter.Seq2[string, evidence] {
	return func(yield func(string, evidence) bool) {
		entries := 0
		// The function returns no error, so neither does the walk.
		_ = fs.WalkDir(w.tree, dir, func(name string, entry fs.DirEntry, err error) error {
			if err != nil {
				return nil //nolint:nilerr // The loader reports unreadable entries.
			}
			entries++
			if w.limit > 0 && entries > w.limit {
				return fs.SkipAll
			}
			hidden := name != dir && strings.HasPrefix(entry.Name(), ".") && entry.Name() != teamfile.Name
			if entry.IsDir() && name != dir && (hidden || name == w.skip || w.isCheckout(name)) {
				return fs.SkipDir
			}
			if hidden || !entry.Type().IsRegular() {
				return nil
			}
			if found := classify(w.tree, name); found != nothing && !yield(name, found) {
				return fs.SkipAll
			}
			return nil
		})
	}
}

func (w walk) isCheckout(dir string) bool {
	_, err := fs.Stat(w.tree, path.Join(dir, ".git"))
	return err == nil
}
