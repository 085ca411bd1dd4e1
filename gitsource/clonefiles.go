package gitsource

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/go-git/go-billy/v5"
	"github.com/go-git/go-billy/v5/osfs"
)

// cloneFiles returns the files of a clone for reading until the next fetch.
func cloneFiles(folder string) billy.Filesystem {
	files := osfs.New(folder, osfs.WithBoundOS())
	entries, err := os.ReadDir(filepath.Join(folder, "objects"))
	if err != nil || slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return isLooseDir(e.Name()) }) {
		return files
	}
	return packedClone{files}
}

// packedClone is a clone without loose objects. go-git looks for a loose object before each packed
// one, and those system calls cost more than reading the object.
type packedClone struct{ billy.Filesystem }

func (c packedClone) Open(name string) (billy.File, error) {
	if dir := filepath.Dir(name); filepath.Dir(dir) == "objects" && isLooseDir(filepath.Base(dir)) {
		return nil, fs.ErrNotExist
	}
	return c.Filesystem.Open(name)
}

// isLooseDir reports whether a directory in objects/ holds loose objects. Those are named after the
// first two digits of the hash.
func isLooseDir(name string) bool { return len(name) == 2 }
