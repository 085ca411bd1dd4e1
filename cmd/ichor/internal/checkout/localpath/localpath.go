// Package localpath answers questions about paths on this computer: whether they exist, where their
// links lead, and which directory or checkout contains them.
package localpath

import (
	"os"
	"path/filepath"
	"strings"

	"ichor.maesh.dev/gitsource"
)

// RepositoryAround gives the top of the Git checkout that a folder is, or will be, in; the folder itself where there is none.
func RepositoryAround(dir string) string {
	for folder := dir; ; folder = filepath.Dir(folder) {
		if _, err := os.Stat(folder); err == nil {
			if checkout, err := gitsource.OpenCheckout(folder); err == nil {
				return checkout.Dir
			}
			return dir
		}
		if folder == filepath.Dir(folder) {
			return dir
		}
	}
}

// Within tells whether a file is, or would be, below a folder, whatever links lead there.
func Within(folder, file string) bool {
	relative, err := filepath.Rel(Resolved(folder), Resolved(file))
	return err == nil && relative != ".." && !strings.HasPrefix(relative, ".."+string(filepath.Separator))
}

// Resolved follows the links of as much of a path as is there.
func Resolved(path string) string {
	if real, err := filepath.EvalSymlinks(path); err == nil {
		return real
	}
	parent := filepath.Dir(path)
	if parent == path {
		return path
	}
	return filepath.Join(Resolved(parent), filepath.Base(path))
}

// Exists reports whether a path exists, even as a broken link.
func Exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// SameFile says whether two names are of one file that is there.
func SameFile(a, b string) bool {
	one, err := os.Stat(a)
	if err != nil {
		return false
	}
	other, err := os.Stat(b)
	return err == nil && os.SameFile(one, other)
}
