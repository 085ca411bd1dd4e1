package plaintext

import (
	"io/fs"
	"path"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate"
)

// aroundFolders are the directories whose documents refer to clusters in other directories.
var aroundFolders = []string{"policies", "operations"}

// Around returns the extra directories needed to validate part of a repository: policies/ and
// operations/ in the nearest ancestor that has either. It returns nil if part has its own or is not
// a directory.
func Around(tree fs.FS, part string) []string {
	info, err := validate.Lstat(tree, part)
	if err != nil || !info.IsDir() {
		return nil // A single file does not declare enough of its cluster to validate an operation.
	}
	if len(foldersOf(tree, part)) > 0 {
		return nil
	}
	for part != "." {
		part = path.Dir(part)
		if found := foldersOf(tree, part); len(found) > 0 {
			return found
		}
	}
	return nil
}

// foldersOf returns the paths of the aroundFolders that a directory has.
func foldersOf(tree fs.FS, folder string) []string {
	var found []string
	for _, name := range aroundFolders {
		if info, err := validate.Lstat(tree, path.Join(folder, name)); err == nil && info.IsDir() {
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
	related := xslices.Filter(around, func(dir string) bool { return hasDocuments(fleet, dir) })
	keep := func(file, kind, cluster string) bool {
		if !inAny(around, file) {
			return true // The file is among those being validated.
		}
		// An operation on a cluster that was not loaded has no cluster.
		otherCluster := kind == schema.KindOperation && cluster == ""
		return inAny(related, file) && !otherCluster
	}
	keepProblem := func(p schema.Problem) bool { return keep(p.File, p.Kind, p.Cluster) }

	trimmed := *fleet
	trimmed.Operations = xslices.Filter(fleet.Operations, func(op *schema.TalosOperation) bool {
		return keep(op.Source.File, schema.KindOperation, fleet.ClusterFor(op.Source.File, op.Spec.ClusterRef.Name))
	})
	trimmed.Broken = xslices.Filter(fleet.Broken, func(b schema.Broken) bool { return keep(b.File, b.Kind, b.Cluster) })
	trimmed.Unread = xslices.Filter(fleet.Unread, keepProblem)
	return &trimmed, xslices.Filter(problems, keepProblem)
}

// hasDocuments reports whether a directory has a policy, an operation or an invalid Ichor document.
func hasDocuments(fleet *schema.Fleet, dir string) bool {
	return slices.ContainsFunc(fleet.Policies, func(p *schema.Policy) bool { return inDirectory(dir, p.Source.File) }) ||
		slices.ContainsFunc(fleet.Operations, func(op *schema.TalosOperation) bool { return inDirectory(dir, op.Source.File) }) ||
		slices.ContainsFunc(fleet.Broken, func(b schema.Broken) bool { return inDirectory(dir, b.File) })
}

func inAny(dirs []string, file string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return inDirectory(dir, file) })
}

func inDirectory(dir, file string) bool { return strings.HasPrefix(file, dir+"/") }
