package revisions

import (
	"io/fs"
	"slices"

	"ichor.maesh.dev/gitsource"
)

// ChangedFiles returns the files of the whole repository that differ between two revisions.
func ChangedFiles(a, b *gitsource.Revision) (files []string, err error) {
	visit := func(file string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() && DiffersIn(a, b, []string{file}) {
			files = append(files, file)
		}
		return err
	}
	for _, tree := range []fs.FS{a.Tree, b.Tree} {
		if err := fs.WalkDir(tree, ".", visit); err != nil {
			return nil, err
		}
	}
	slices.Sort(files)
	return slices.Compact(files), nil
}

// DiffersIn reports whether any of the files differs between two revisions.
func DiffersIn(a, b *gitsource.Revision, files []string) bool {
	return slices.ContainsFunc(files, func(file string) bool { return contentID(a.Tree, file) != contentID(b.Tree, file) })
}
