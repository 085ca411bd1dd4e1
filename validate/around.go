package validate

import (
	"io/fs"
	"path"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/schema"
)

// aroundFolders are the folders whose documents speak of clusters that stand elsewhere.
var aroundFolders = []string{"policies", "operations"}

// Around returns the extra directories needed to validate part of a repository: policies/ and
// operations/ in the nearest ancestor that has either. It returns nil if part has its own or is not
// a directory.
func Around(tree fs.FS, part string) []string {
	info, err := lstat(tree, part)
	if err != nil || !info.IsDir() || len(foldersOf(tree, part)) > 0 {
		return nil // what a lone file says of its cluster is not enough to judge an operation on it
	}
	for part != "." {
		part = path.Dir(part)
		if found := foldersOf(tree, part); len(found) > 0 {
			return found
		}
	}
	return nil
}

func foldersOf(tree fs.FS, folder string) []string {
	var found []string
	for _, name := range aroundFolders {
		if info, err := lstat(tree, path.Join(folder, name)); err == nil && info.IsDir() {
			found = append(found, path.Join(folder, name))
		}
	}
	return found
}

// TrimAround filters what was loaded from the [Around] directories, keeping the policies and the
// operations on the clusters being validated. A directory without Ichor documents is assumed to be
// unrelated.
func TrimAround(fleet *schema.Fleet, problems []schema.Problem, around []string) (*schema.Fleet, []schema.Problem) {
	if len(around) == 0 {
		return fleet, problems
	}
	trim := &trimming{around: around, ours: map[string]bool{}}
	trimmed := *fleet
	for _, p := range fleet.Policies {
		trim.isOurs(p.Source.File)
	}
	for _, op := range fleet.Operations {
		trim.isOurs(op.Source.File)
	}
	for _, b := range fleet.Broken {
		trim.isOurs(b.File)
	}
	trimmed.Operations = xslices.Filter(fleet.Operations, func(op *schema.TalosOperation) bool {
		return trim.folder(op.Source.File) == "" || fleet.ClusterFor(op.Source.File, op.Spec.ClusterRef.Name) != ""
	})
	trimmed.Broken = xslices.Filter(fleet.Broken, func(b schema.Broken) bool { return trim.concerns(b.File, b.Kind, b.Cluster) })
	trimmed.Unread = xslices.Filter(fleet.Unread, func(p schema.Problem) bool { return trim.concerns(p.File, p.Kind, p.Cluster) })
	left := xslices.Filter(problems, func(p schema.Problem) bool { return trim.concerns(p.File, p.Kind, p.Cluster) })
	return &trimmed, left
}

type trimming struct {
	around []string
	ours   map[string]bool // the folders that hold documents of Ichor's
}

// folder gives the folder around that a file stands in; empty when it stands in the part itself.
func (t *trimming) folder(file string) string {
	for _, folder := range t.around {
		if len(file) > len(folder) && file[:len(folder)] == folder && file[len(folder)] == '/' {
			return folder
		}
	}
	return ""
}

func (t *trimming) isOurs(file string) {
	if folder := t.folder(file); folder != "" {
		t.ours[folder] = true
	}
}

// concerns says whether what is wrong in a file concerns the part: a policy does, what belongs to one of its clusters does, and so does
// what can't be told.
func (t *trimming) concerns(file, kind, cluster string) bool {
	folder := t.folder(file)
	switch {
	case folder == "":
		return true
	case !t.ours[folder]:
		return false
	}
	return kind != schema.KindOperation || cluster != ""
}
