package change

import (
	"io/fs"
	"path"
	"path/filepath"
	"regexp"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/file/boundedfile"
)

// clusterKind also finds a TalosCluster that does not decode, whose errors must be reported.
var clusterKind = regexp.MustCompile(`\bkind["']?:\s*["']?TalosCluster\b`)

// Enclosing returns the nearest directory of the checkout, from dir upwards, that contains a
// TalosCluster. It returns dir if there is none, and leaves errors to [Load].
func Enclosing(dir string) string {
	if _, err := gitsource.OpenCheckout(dir); err != nil {
		return dir
	}
	repo, err := OpenRepository(dir)
	if err != nil {
		return dir
	}
	defer func() { _ = repo.Close() }()
	start := repo.Roots[0]
	if start == "." || containsCluster(repo.Tree, start) {
		return dir
	}
	for part := start; part != "."; {
		part = path.Dir(part)
		if containsCluster(repo.Tree, part) {
			return filepath.Join(repo.Dir, filepath.FromSlash(part))
		}
	}
	return dir
}

func containsCluster(tree fs.FS, dir string) (found bool) {
	_ = fs.WalkDir(tree, dir, func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return nil //nolint:nilerr // The loader reports unreadable entries.
		}
		if entry.IsDir() && entry.Name() == ".git" {
			return fs.SkipDir
		}
		isYAML := path.Ext(name) == ".yaml" || path.Ext(name) == ".yml"
		if !isYAML || !entry.Type().IsRegular() {
			return nil
		}
		if data, _ := boundedfile.ReadFS(tree, name); clusterKind.Match(data) {
			found = true
			return fs.SkipAll
		}
		return nil
	})
	return found
}
