package schema

import (
	"io/fs"
	"path"
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
)

// Fleet is the desired state in one revision of a repository: all objects under the roots, in file
// order.
type Fleet struct {
	Clusters   []*TalosCluster
	Machines   []*TalosMachine
	Backups    []*TalosEtcdBackup
	Operations []*TalosOperation
	Policies   []*Policy
	// PolicyTests are not part of the desired state.
	PolicyTests []*PolicyTest
	// Tree is what the fleet was read from. References (file: ...) are opened in it.
	Tree fs.FS
	// Files is how many YAML files were read.
	Files int
	// Broken lists the objects that could not be decoded. Code that compares fleets must not treat
	// them as deleted.
	Broken []Broken
	// Unread lists the skipped files that seem to be part of the fleet: symlinks, and encrypted patches
	// that no document refers to. Validation reports them.
	Unread []Problem
	// Incomplete is set if a limit or an unreadable directory kept Load from reading every file.
	Incomplete bool
	// seats are the folders in which TalosClusters stand, readable or not, with their names.
	seats map[string][]string
	// references holds the targets of the references in each file.
	references map[string][]string
}

// References returns the paths, from the repository root, of the files that the documents in a file
// reference. It is empty for a fleet that was not loaded.
func (f *Fleet) References(file string) []string { return f.references[file] }

// Broken identifies, as far as possible, an object that could not be decoded.
type Broken struct {
	Position
	Kind, Name, Cluster string
}

// Problem is a read or decode error with its position.
type Problem struct {
	Position
	// Kind, Name and Cluster identify the affected object, as far as known. Cluster falls back to
	// the nearest TalosCluster up the directory tree. If it is empty, the problem blocks all
	// clusters.
	Kind, Name, Cluster string
	Message             string
}

// Cluster returns the cluster with the given name, or nil.
func (f *Fleet) Cluster(name string) *TalosCluster {
	return xslices.First(f.Clusters, func(c *TalosCluster) bool { return c.Metadata.Name == name })
}

// ClusterNames returns the names of the clusters.
func (f *Fleet) ClusterNames() []string {
	return xslices.Map(f.Clusters, func(c *TalosCluster) string { return c.Metadata.Name })
}

// MachinesOf returns a cluster's machines in file order.
func (f *Fleet) MachinesOf(cluster string) []*TalosMachine {
	return xslices.Filter(f.Machines, func(m *TalosMachine) bool { return m.Spec.ClusterRef.Name == cluster })
}

// FindOperation returns a cluster's operation with the given name, or nil.
func FindOperation(operations []*TalosOperation, cluster, name string) *TalosOperation {
	return xslices.First(operations, func(op *TalosOperation) bool {
		return op.Spec.ClusterRef.Name == cluster && op.Metadata.Name == name
	})
}

// ClusterFor returns the cluster that owns an object in file: clusterRef if that cluster exists, or
// else the nearest TalosCluster up the directory tree. It returns "" if there is none or several
// are equally near; problems in such an object block all clusters.
func (f *Fleet) ClusterFor(file, clusterRef string) string {
	if clusterRef != "" && f.hasSeat(clusterRef) {
		return clusterRef
	}
	seats := f.seatsByFolder()
	for folder := path.Dir(file); ; folder = path.Dir(folder) {
		if names := seats[folder]; len(names) == 1 {
			return names[0]
		} else if len(names) > 1 || folder == "." || folder == "/" {
			return ""
		}
	}
}

// seatsByFolder gives the folders of the TalosClusters. A fleet that Load didn't make has those of its clusters.
func (f *Fleet) seatsByFolder() map[string][]string {
	if f.seats != nil {
		return f.seats
	}
	seats := map[string][]string{}
	for _, c := range f.Clusters {
		folder := path.Dir(c.Source.File)
		seats[folder] = append(seats[folder], c.Metadata.Name)
	}
	return seats
}

// hasSeat says whether a TalosCluster of that name stands somewhere, readable or not.
func (f *Fleet) hasSeat(name string) bool {
	for _, names := range f.seatsByFolder() {
		if slices.Contains(names, name) {
			return true
		}
	}
	return false
}

// owner gives the cluster of a document. A cluster belongs to itself; one whose name can't be one belongs to none, since
// nobody knows which it was. A policy speaks of all clusters, wherever it stands, and belongs to none.
func (f *Fleet) owner(file string, id identity) string {
	if id.kind == KindPolicy {
		return ""
	}
	if id.kind == KindCluster {
		if f.hasSeat(id.name) {
			return id.name
		}
		return ""
	}
	return f.ClusterFor(file, id.clusterRef)
}
