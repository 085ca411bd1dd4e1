// Package relocation loads a fleet from earlier commits, in which its files may have been elsewhere.
// A cluster is the same in two commits if it has the same ID.
package relocation

import (
	"errors"
	"io/fs"
	"path"
	"slices"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/schema"
)

// Tracker follows the clusters of one fleet back through Git history. It is not safe for concurrent use.
type Tracker struct {
	roots []string
	fleet *schema.Fleet
	// absent holds the clusters that a commit's child has nowhere. It keeps a walk through the
	// commits before a cluster existed from reading the whole repository each time.
	absent map[clusterAt]bool
	cache  schema.LoadCache
	// current is the whole repository of fleet, once it is needed.
	current *repository
}

type clusterAt struct{ id, commit string }

// Track returns a Tracker for a fleet that was loaded from roots. No roots means the whole repository.
func Track(fleet *schema.Fleet, roots []string) *Tracker {
	if len(roots) == 0 {
		roots = []string{"."}
	}
	return &Tracker{roots: xslices.Map(roots, path.Clean), fleet: fleet, absent: map[clusterAt]bool{}}
}

// Earlier is the fleet of an earlier commit.
type Earlier struct {
	Fleet    *schema.Fleet
	Problems []schema.Problem
	// Moved has the earlier file of each cluster that was outside the roots, by name.
	Moved map[string]string
	// Unknown names the clusters that were not found in a repository that could not be read completely.
	Unknown []string
}

// Load reads the roots that an earlier commit has, and the files of the clusters that were elsewhere.
func (t *Tracker) Load(revision *gitsource.Revision, options ...schema.LoadOption) Earlier {
	return t.LoadWith(revision, func(roots []string) (*schema.Fleet, []schema.Problem) {
		return schema.Load(revision.Tree, roots, options...)
	})
}

// Lacks reports whether the documents under the roots of an earlier commit lack a tracked cluster.
func (t *Tracker) Lacks(earlier *schema.Fleet) bool {
	return slices.ContainsFunc(t.fleet.Clusters, func(c *schema.TalosCluster) bool {
		return earlier.ClusterFor("", c.Metadata.Name) != c.Metadata.Name
	})
}

// LoadWith is Load with another way to read the commit's documents.
func (t *Tracker) LoadWith(revision *gitsource.Revision, load func(roots []string) (*schema.Fleet, []schema.Problem)) Earlier {
	roots := Existing(revision.Tree, t.roots)
	earlier := Earlier{Moved: map[string]string{}}
	earlier.Fleet, earlier.Problems = load(roots)
	if slices.Contains(roots, ".") {
		return earlier
	}
	var files []string
	var whole *repository
	for _, cluster := range t.fleet.Clusters {
		name, id := cluster.Metadata.Name, cluster.Spec.ID
		if earlier.Fleet.ClusterFor("", name) == name {
			continue // The roots have it, although it may not decode.
		}
		if !t.absent[clusterAt{id, revision.Commit}] {
			if whole == nil {
				whole = readRepository(revision.Tree, &t.cache)
			}
			if was, found := whole.find(cluster); found {
				earlier.Moved[name] = was.file
				files = append(files, t.filesOf(whole, was, cluster)...)
				continue
			}
			if whole.fleet.Incomplete {
				earlier.Unknown = append(earlier.Unknown, name)
				continue
			}
		}
		if len(revision.Parents) > 0 {
			t.absent[clusterAt{id, revision.Parents[0]}] = true
		}
	}
	if len(files) > 0 {
		slices.Sort(files)
		earlier.Fleet, earlier.Problems = load(slices.Concat(roots, slices.Compact(files)))
	}
	return earlier
}

// filesOf returns the earlier files of a cluster. If its root had no cluster yet, the whole root has moved, and it adds
// its policies and the clusters that have been deleted since, because their removal must be validated.
func (t *Tracker) filesOf(whole *repository, was declaration, cluster *schema.TalosCluster) []string {
	root := t.rootOf(cluster.Source.File)
	directory := earlierRoot(root, cluster.Source.File, was.file)
	files := whole.filesOf(was, directory, t.fleet)
	if slices.ContainsFunc(whole.fleet.Clusters, func(c *schema.TalosCluster) bool { return within(root, c.Source.File) }) {
		return files
	}
	for _, policy := range whole.fleet.Policies {
		if within(directory, policy.Source.File) {
			files = append(files, policy.Source.File)
		}
	}
	for _, other := range whole.fleet.Clusters {
		if within(directory, other.Source.File) && t.deleted(other) {
			files = append(files, whole.filesOf(declarationOf(other), directory, t.fleet)...)
		}
	}
	return files
}

// deleted reports whether the tracked fleet's repository is known to have a cluster nowhere.
func (t *Tracker) deleted(cluster *schema.TalosCluster) bool {
	if t.fleet.Cluster(cluster.Metadata.Name) != nil {
		return false
	}
	if t.current == nil {
		t.current = readRepository(t.fleet.Tree, &schema.LoadCache{})
	}
	_, found := t.current.find(cluster)
	return !found && !t.current.fleet.Incomplete
}

func (t *Tracker) rootOf(file string) string {
	for _, root := range t.roots {
		if within(root, file) {
			return root
		}
	}
	return path.Dir(file)
}

// earlierRoot returns the directory that is as far above a cluster's earlier file as root is above its file.
func earlierRoot(root, file, earlier string) string {
	for ; file != root && file != "."; file = path.Dir(file) {
		earlier = path.Dir(earlier)
	}
	return earlier
}

// Existing returns the paths that a tree is not known to lack.
func Existing(tree fs.FS, paths []string) []string {
	return xslices.Filter(paths, func(name string) bool {
		_, err := fs.Lstat(tree, name)
		return !errors.Is(err, fs.ErrNotExist)
	})
}
