package change

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/locate"
	"ichor.maesh.dev/gitsource"
)

// Roots returns the directories of dir that hold the fleet, relative to dir. They are the saved
// paths, which start at the top of the checkout, that exist below dir. If they hold no cluster, as in
// another repository or in a part of the fleet, it is dir itself.
func Roots(dir string, saved []string) []string {
	whole := []string{"."}
	if len(saved) == 0 {
		return whole
	}
	checkout, err := gitsource.OpenCheckout(dir)
	if err != nil {
		return whole
	}
	top, here := realPath(checkout.Dir), realPath(dir)
	var roots []string
	for _, path := range saved {
		full := filepath.Join(top, filepath.FromSlash(strings.ReplaceAll(path, `\`, "/")))
		root, err := filepath.Rel(here, full)
		if err != nil || !filepath.IsLocal(root) {
			continue
		}
		if root == "." {
			return whole
		}
		if _, err := os.Stat(full); err == nil {
			roots = append(roots, filepath.ToSlash(root))
		}
	}
	if !slices.ContainsFunc(roots, func(root string) bool { return locate.ContainsCluster(os.DirFS(here), root) }) {
		return whole
	}
	return roots
}

// realPath returns an absolute path without symlinks, or name if there is none.
func realPath(name string) string {
	full, err := filepath.Abs(name)
	if err == nil {
		full, err = filepath.EvalSymlinks(full)
	}
	if err != nil {
		return name
	}
	return full
}
